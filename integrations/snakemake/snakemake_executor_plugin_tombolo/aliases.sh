# shellcheck shell=sh
# Links absolute paths to the working folder, in which it runs. aliases.py appends a call of `add` for each path.

# link PATH TARGET: if the image has a folder at that path, it gets a link for each entry of the target.
link() {
    [ ! -L "$1" ] || case $(readlink "$1") in "$PWD"/*) return 0 ;; esac
    if [ ! -e "$1" ]; then
        mkdir -p "${1%/*}/" && ln -s "$2" "$1"
    elif [ -d "$1" ] && [ -d "$2" ]; then
        for entry in "$2"/* "$2"/.[!.]* "$2"/..?*; do
            [ ! -e "$entry" ] || link "$1/${entry##*/}" "$entry" || return 1
        done
    else
        return 1
    fi
}

# add NUMBER PATH RELATIVE_TARGET
add() { link "$2" "$PWD/$3" 2>/dev/null || echo "no alias $1" >>../smk-survey; }

