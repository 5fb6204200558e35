# shellcheck shell=sh
# Records the working folder `before` and `after` a step for survey.py, and collects its `changes` for undeclared.py.
set -e

# Calls the function $1 with each entry of the folder $2. Unlike a list from `find`, this is safe for any name.
each() {
    for path in "$2"/* "$2"/.[!.]* "$2"/..?*; do
        case $path in ./.snakemake | */__pycache__) continue ;; esac
        if exists "$path" && ! is_declared "$path"; then "$1" "$path"; fi
    done
}

exists() { [ -L "$1" ] || [ -e "$1" ]; }
is_folder() { [ ! -L "$1" ] && [ -d "$1" ]; }
version() { stat -L -c '%a %i %s %y' "$1"; }
list_links() { find . -type l -exec stat -c '%X %n' {} + >>../smk-survey 2>/dev/null || true; }
list_folders() { with_partial_folders stat -c '%X %n' >>../smk-survey 2>/dev/null || true; }

remember() {
    if is_folder "$1"; then
        mkdir "../smk-before/$1"
        each remember "$1"
    else
        if [ -f "$1" ]; then version "$1"; else echo; fi >"../smk-before/$1"
    fi
}

note() {
    mkdir -p "../smk-changes/$1/${2%/*}"
    : >"../smk-changes/$1/$2"
}

collect_written() {
    old=absent
    [ ! -f "../smk-before/$1" ] || read -r old <"../smk-before/$1"
    if is_folder "$1"; then
        [ -d "../smk-before/$1" ] || mkdir -p "../smk-changes/written/$1"
        each collect_written "$1"
    elif [ -f "$1" ]; then
        new=$(version "$1")
        [ "$new" != "$old" ] || return 0
        case $old in '' | absent | "${new%% *} "*) ;; *) note modes "$1" ;; esac
        mkdir -p "../smk-changes/written/${1%/*}"
        ln -s "$PWD/$1" "../smk-changes/written/$1"
    elif [ -L "$1" ] && { [ -n "$old" ] || [ -d "$1" ]; }; then
        note links "$1"
    fi
}

collect_deleted() {
    if [ -d "$1" ] && is_folder "../smk-work/$1"; then
        each collect_deleted "$1"
    elif [ -d "$1" ] || [ -d "../smk-work/$1" ] || ! exists "../smk-work/$1"; then
        note deleted "$1"
    fi
}

# shellcheck source=/dev/null
. ../declared.sh
case $1 in
before)
    tar -xkf ../stand-ins.tar 2>/dev/null || true
    mkdir ../smk-before ../not-sent
    each remember .
    find . -type l -exec touch -h -t 200001010000 {} + 2>/dev/null || true
    list_links
    with_partial_folders touch -t 200001010000 2>/dev/null || true
    list_folders
    # Its change time is exact. Its modification time is earlier, because `find -cnewer` skips equal times.
    : >../smk-started
    touch -d "@$(($(stat -c %Y ../smk-started) - 1))" ../smk-started 2>/dev/null || true
    ;;
after)
    # Following this link shows whether the file system records access times.
    [ -e .snakemake/probe ] || true
    echo after >>../smk-survey
    list_folders
    list_links
    ;;
changes)
    set -- written deleted links modes outside discarded
    for kind; do mkdir -p "../smk-changes/$kind"; done
    if [ -d ../smk-before ]; then
        each collect_written .
        cd ../smk-before
        each collect_deleted .
        (cd .. && sh outside.sh)
    fi
    cd ../smk-changes
    tar -chf ../smk-changes.tar "$@"
    ;;
esac
