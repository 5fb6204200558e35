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

# add_outside_file SOURCE REAL_PATH: creates a file that is in no area, at its real path if possible.
add_outside_file() {
    make_folder "${2%/*}" && { { is_free "$2" && cp -p "$1" "$2"; } || cmp -s "$1" "$2"; } 2>/dev/null && return
    mkdir -p "smk-displaced${2%/*}"
    cp -p "$1" "smk-displaced$2"
    missing "$2"
}

# repair_link LINK TARGET: points a link straight at its target, unless its original text leads there already.
repair_link() {
    [ ! -f "smk-displaced$2" ] || set -- "$1" "$PWD/smk-displaced$2"
    [ "$1" -ef "$2" ] || { rm "$1" && ln -s "$2" "$1"; }
}

# add_alias PATH TARGET: creates a link outside the areas.
add_alias() {
    [ "$1" -ef "$2" ] || { make_folder "${1%/*}" && is_free "$1" && ln -s "$2" "$1" 2>/dev/null; } || missing "$1"
}
