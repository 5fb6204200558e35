# shellcheck shell=sh
# shellcheck disable=SC3012 # POSIX has had this comparison since 2024, and shells for much longer.
# Collects the files that a step has written outside its working folder and the linked folders.
# It runs in the bundle's folder.
set -e
newline='
'
sent=$(cat sent-outside)$newline

is_software() {
    case $1 in
    /bin/* | /etc/* | /lib/* | /lib64/* | /sbin/* | /usr/* | /opt/conda/* | /var/lib/apt/* | /var/lib/dpkg/* | */site-packages/*) ;;
    *) return 1 ;;
    esac
}

collect() {
    # survey.sh notices changes to these files, through the links that lead to them.
    case $sent in *"$newline$1$newline"*) return 0 ;; esac
    # A stand-in may have been created in the same tick of the clock as smk-started.
    [ ! -L "$1" ] || case $(readlink "$1") in "$PWD"/not-sent/*) return 0 ;; esac
    if is_software "$1/" || [ -L "$1" ] || [ ! -r "$1" ]; then kind=discarded; else kind=outside; fi
    if [ -d "$1" ] && [ ! -L "$1" ] && [ -r "$1" ] && [ -x "$1" ]; then
        [ $kind = discarded ] || mkdir -p "smk-changes/outside$1"
        return
    fi
    [ -f "$1" ] || kind=discarded
    [ -d "smk-changes/$kind${1%/*}" ] || mkdir -p "smk-changes/$kind${1%/*}"
    if [ $kind = outside ]; then ln -s "$1" "smk-changes/$kind$1"; else : >"smk-changes/$kind$1"; fi
}

if [ $# = 0 ]; then
    set -- -name .cache -o -name __pycache__ -o -type s -o -type p
    for area in smk-work smk-linked/*; do
        [ ! -d "$area" ] || set -- "$@" -o -path "$(cd -P "$area" && pwd | sed 's/[][*?\\]/\\&/g')"
    done
    for path in /.smk-aside /proc /sys /dev /run /var/cache '/tmp/hsperfdata_*' /etc/hosts /.tombolo /job/output/stdout /job/output/stderr \
        /job/unfinished "$PWD/smk-*" "$PWD/not-sent"; do
        set -- "$@" -o -path "$path"
    done
    set -- / \( "$@" \) -prune -o
    # This only saves time. Busybox can't search by change time.
    if find smk-started -cnewer smk-started >/dev/null 2>&1; then set -- "$@" -cnewer smk-started; fi
    # A user other than root can't search every folder.
    find "$@" -exec sh outside.sh {} + 2>/dev/null || true
    [ -e smk-started ] || { echo "cannot collect the files outside the working folder: raise the rule's disk_mb" >&2; exit 1; }
else
    trap '[ $? = 0 ] || rm -f smk-started' EXIT
    # Unlike the modification time, the change time also shows what `cp -p`, `mv` and `tar` have written.
    started=$(stat -c %z smk-started)
    # If a file has just been deleted, its line must not be missing.
    stat -c %z "$@" >smk-times || for path; do stat -c %z "$path" || echo; done >smk-times
    for path; do
        read -r changed
        [ "$started" \> "$changed" ] || collect "$path"
    done <smk-times
fi
