# shellcheck shell=sh
# shellcheck disable=SC3012,SC3013 # POSIX has had these comparisons since 2024, and shells for much longer.
# Collects the files that a step has written outside its working folder. It runs in the bundle's folder.
set -e

changed_at() { stat -c %z "$1" 2>/dev/null; }

is_ignored() {
    case ${1#"$PWD"/} in
    work | tmp | files | before | not-sent | changes | survey | started | results.tar) ;;
    /proc | /sys | /dev | /run | /run/* | /.tombolo | /job/output/* | /job/unfinished | /etc/hosts) ;;
    */.cache | */__pycache__ | /tmp/hsperfdata_* | /var/cache/*) ;;
    *) return 1 ;;
    esac
}

is_software() {
    case $1 in
    /bin/* | /etc/* | /lib/* | /lib64/* | /sbin/* | /usr/* | /opt/conda/* | /var/lib/apt/* | /var/lib/dpkg/* | */site-packages/*) ;;
    *) return 1 ;;
    esac
}

# Unlike the modification time, the change time also shows what `cp -p`, `mv` and `tar` have written.
collect() {
    if is_ignored "$1" || [ -L "$1" ] || [ "$started" \> "$(changed_at "$1")" ]; then return; fi
    if [ -d "$1" ]; then
        for path in "${1%/}"/* "${1%/}"/.[!.]* "${1%/}"/..?*; do
            # Each entry that the search finds by itself is skipped here.
            [ "$path" -nt started ] || collect "$path"
        done
    elif [ -f "$1" ]; then
        if is_software "$1" || [ ! -r "$1" ]; then kind=discarded; else kind=outside; fi
        [ -d "changes/$kind${1%/*}" ] || mkdir -p "changes/$kind${1%/*}"
        if [ $kind = outside ]; then ln -sf "$1" "changes/$kind$1"; else : >"changes/$kind$1"; fi
    fi
}

if [ $# = 0 ]; then
    for path in /proc /sys /dev /.tombolo "$PWD/work" "$PWD/tmp" "$PWD/files" "$PWD/before" "$PWD/not-sent" "$PWD/changes"; do
        set -- "$@" -o -path "$path"
    done
    # A user other than root can't search every folder.
    find / \( -name .cache -o -name __pycache__ "$@" \) -prune -o -newer started -exec sh outside.sh {} + 2>/dev/null || true
    [ -e started ] || { echo "cannot collect the files outside the working folder: raise the rule's disk_mb" >&2; exit 1; }
else
    trap '[ $? = 0 ] || rm -f started' EXIT
    started=$(changed_at started)
    for found; do collect "$found"; done
fi
