# shellcheck shell=sh
# Records the files of the working folder `before` or `after` a step. survey.py explains why.
exec 2>/dev/null
if [ "$1" = before ]; then
    tar -xkf ../stand-ins.tar
    find . -type l -exec touch -h -t 200001010000 {} +
else
    # Following this link shows whether the file system records access times.
    [ -e .snakemake/probe ]
    echo after >>../survey
fi
find . ! -type d -exec stat -c '%A %X %Y %s %n' {} + >>../survey
exit 0
