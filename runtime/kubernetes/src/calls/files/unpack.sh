#!/bin/sh
# unpack.sh MOUNT FOLDER [WRITABLE MOUNTS BELOW THE FOLDER]
# Unpacks standard input into a temporary folder, and then moves the files to their places in MOUNT.
# On its own, tar would remove each old file before the new one has arrived.
set -e
mount=${1%/}
shift
places=$#
prefix=.tombolo-upload-

# Moves the contents of one folder into another. Starting a process is slow with little CPU, so files move in batches.
merge() (
    source=$1 target=$2
    set --
    [ -w "$source" ] || chmod u+w "$source"
    cd "$source"
    for entry in ./* ./.[!.]* ./..?*; do
        [ -e "$entry" ] || [ -L "$entry" ] || continue
        old=$target/${entry#./}
        if [ -L "$entry" ] || [ ! -d "$entry" ]; then
            [ -L "$old" ] || [ ! -d "$old" ] || mismatch "$old"
            set -- "$@" "$entry"
        elif [ -d "$old" ]; then
            merge "$entry" "$old"
        elif [ -e "$old" ]; then
            mismatch "$old"
        elif [ -w "$entry" ]; then
            set -- "$@" "$entry"
        else
            # Only root can move a read-only folder.
            chmod u+w "$entry"
            mv "$entry" "$old"
            chmod u-w "$old"
        fi
        if [ $# -eq 100 ]; then
            move "$target" "$@"
            set --
        fi
    done
    [ $# -eq 0 ] || move "$target" "$@"
)

move() (
    target=$1
    shift
    [ "$places" -gt 1 ] || exec mv -f "$@" "$target/"
    # A move into another mount can fail halfway, so it must not replace anything.
    beside=$target/${prefix}new-$$
    trap 'remove "$beside"' EXIT
    mkdir "$beside"
    mv "$@" "$beside/"
    cd "$beside"
    mv -f "$@" "$target/"
)

mismatch() {
    echo "cannot overwrite $1" >&2
    exit 1
}

remove() {
    rm -rf "$1" 2>/dev/null || { chmod -R u+rwx "$1" && rm -rf "$1"; }
}

for place; do
    [ ! -w "$place" ] || break
done
# Uploads that were killed have left their files, and one of them may have had this process id.
for stale in "$place/$prefix"*; do
    if [ -d "$stale" ] && { [ "${stale##*-}" = $$ ] || [ ! -d "/proc/${stale##*-}" ]; }; then
        remove "$stale" 2>/dev/null || true
    fi
done
stage=${place%/}/$prefix$$
trap 'remove "$stage"' EXIT
trap 'exit 1' HUP INT PIPE TERM
mkdir "$stage" "$stage/files"
tar -xpf - -C "$stage/files"
merge "$stage/files" "$mount"
# An upload into another container with the same volume may have mistaken this one for stale.
[ -d "$stage/files" ]
echo copied
