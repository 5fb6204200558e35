#!/bin/sh
# Unpacks standard input into the mount $1, by way of a temporary folder in $2.
# On its own, tar would remove each old file before the new one has arrived.
set -e
name=.tombolo-$$
stage=$2/$name

# Moves the contents of one folder into another.
merge() (
    chmod u+rwx "$1"
    for from in "$1"/* "$1"/.[!.]* "$1"/..?*; do
        [ -e "$from" ] || [ -L "$from" ] || continue
        to=$2/${from##*/}
        if [ -L "$from" ] || [ ! -d "$from" ]; then
            replace "$from" "$to"
        elif [ -d "$to" ]; then
            merge "$from" "$to"
        elif [ -e "$to" ]; then
            mismatch "$to"
        elif [ -w "$from" ]; then
            mv "$from" "$to"
        else
            # Only root can move a read-only folder.
            chmod u+w "$from"
            mv "$from" "$to"
            chmod u-w "$to"
        fi
    done
)

replace() {
    if [ -d "$2" ]; then
        [ -L "$2" ] || mismatch "$2"
        rm "$2"
    fi
    # The first move may lead into another mount, where it can fail halfway.
    beside=${2%/*}/$name.new
    if ! { mv -f "$1" "$beside" && mv -f "$beside" "$2"; }; then
        rm -f "$beside"
        exit 1
    fi
}

mismatch() {
    echo "cannot overwrite $1" >&2
    exit 1
}

clean_up() {
    [ ! -d "$stage" ] || chmod -R u+rwx "$stage"
    rm -rf "$stage"
}

# A killed copy may have had the same process id.
clean_up
trap clean_up EXIT
trap 'exit 1' HUP INT PIPE TERM
mkdir "$stage"
tar -xpf - -C "$stage"
merge "$stage" "${1%/}"
