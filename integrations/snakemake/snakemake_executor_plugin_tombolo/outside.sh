# shellcheck shell=sh
# shellcheck disable=SC3012,SC3013 # POSIX has had these comparisons since 2024, and shells for much longer.
# Collects the files that a step has written outside its working folder. It runs in the bundle's folder.
set -e

changed_at() { stat -c %z "$1" 2>/dev/null; }

is_ignored() {
    case ${1#"$PWD"/} in
    smk-* | not-sent) ;;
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
        is_software "$1/" || mkdir -p "smk-changes/outside$1"
        for path in "${1%/}"/* "${1%/}"/.[!.]* "${1%/}"/..?*; do
            # Each entry that the search finds by itself is skipped here.
            [ "$newer" = -cnewer ] || [ "$path" -nt smk-started ] || collect "$path"
        done
    elif [ -f "$1" ]; then
        if is_software "$1" || [ ! -r "$1" ]; then kind=discarded; else kind=outside; fi
        [ -d "smk-changes/$kind${1%/*}" ] || mkdir -p "smk-changes/$kind${1%/*}"
        if [ $kind = outside ]; then ln -sf "$1" "smk-changes/$kind$1"; else : >"smk-changes/$kind$1"; fi
    fi
}

if [ $# = 0 ]; then
    for path in /proc /sys /dev /.tombolo "$PWD/smk-*" "$PWD/not-sent"; do
        set -- "$@" -o -path "$path"
    done
    # Busybox can't search by change time.
    if find smk-started -cnewer smk-started >/dev/null 2>&1; then newer=-cnewer; else newer=-newer; fi
    export newer
    # A user other than root can't search every folder.
    find / \( -name .cache -o -name __pycache__ "$@" \) -prune -o "$newer" smk-started -exec sh outside.sh {} + 2>/dev/null || true
    [ -e smk-started ] || { echo "cannot collect the files outside the working folder: raise the rule's disk_mb" >&2; exit 1; }
else
    trap '[ $? = 0 ] || rm -f smk-started' EXIT
    started=$(changed_at smk-started)
    for found; do collect "$found"; done
fi
