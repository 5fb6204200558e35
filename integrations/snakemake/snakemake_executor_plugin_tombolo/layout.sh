# shellcheck shell=sh
# shellcheck disable=SC3013 # POSIX has had -ef since 2024, and shells for much longer.
# The functions with which the commands from layout.py create a step's files. They run in the bundle's folder.

# Reports a path of the user's machine that can't be created here.
missing() { printf 'missing %s\n' "$1" >>smk-survey; }

# The file systems in /dev are small, and programs can't be started from them.
make_folder() { case $1/ in /dev/*) false ;; *) mkdir -p "$1/" 2>/dev/null ;; esac; }

is_free() { [ ! -e "$1" ] && [ ! -L "$1" ]; }

# add_area HANDLE REAL_PATH: creates a folder, at its real path if possible. The handle leads to it in either case.
add_area() {
    if make_folder "$2" && [ -w "$2" ] && [ -z "$(ls -A "$2")" ]; then
        ln -s "$2" "$1"
    else
        mkdir "$1"
        missing "$2"
    fi
}

# add_outside_file SOURCE REAL_PATH PLACE TEXT: creates a file and a link to it, or else a copy in the link's place.
add_outside_file() {
    if make_folder "${2%/*}" && { { is_free "$2" && cp -p "$1" "$2"; } || cmp -s "$1" "$2"; } 2>/dev/null; then
        add_link "$3" "$4" "$2"
    else
        cp -p "$1" "$3"
        missing "$2"
    fi
}

# add_link PLACE TEXT TARGET: the link keeps its original text if that leads to the target here too.
add_link() {
    ln -s -- "$2" "$1"
    [ "$1" -ef "$3" ] || { rm "$1" && ln -s "$3" "$1"; }
}

# add_alias PATH TARGET: creates a link outside the areas.
add_alias() {
    [ "$1" -ef "$2" ] || { make_folder "${1%/*}" && is_free "$1" && ln -s "$2" "$1" 2>/dev/null; } || missing "$1"
}
