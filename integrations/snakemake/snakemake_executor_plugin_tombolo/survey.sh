# shellcheck shell=sh
# Records the working folder and the linked folders `before` and `after` a step for survey.py,
# and collects the step's `changes` for undeclared.py.
set -e
bundle=${0%/*}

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

# stand_in PATH [TARGET]: creates a link, or else a folder, unless the name is taken.
stand_in() {
    exists "$1" && return
    [ -d "${1%/*}/" ] || mkdir -p "${1%/*}" || return 0
    if [ $# = 2 ]; then ln -s "$2" "$1"; else mkdir "$1"; fi || true
} 2>/dev/null

remember_folder() {
    mkdir -p "$bundle/smk-before/$1"
    each remember "$1"
}

remember() {
    if is_folder "$1"; then
        remember_folder "$1"
    else
        if [ -f "$1" ]; then version "$1"; else echo; fi >"$bundle/smk-before/$1"
    fi
}

note() {
    mkdir -p "$bundle/smk-changes/$1/${2%/*}"
    : >"$bundle/smk-changes/$1/$2"
}

collect_written() {
    old=absent
    [ ! -f "$bundle/smk-before/$1" ] || read -r old <"$bundle/smk-before/$1"
    if is_folder "$1"; then
        [ -d "$bundle/smk-before/$1" ] || mkdir -p "$bundle/smk-changes/written/$1"
        each collect_written "$1"
    elif [ -f "$1" ]; then
        new=$(version "$1")
        [ "$new" != "$old" ] || return 0
        case $old in '' | absent | "${new%% *} "*) ;; *) note modes "$1" ;; esac
        mkdir -p "$bundle/smk-changes/written/${1%/*}"
        ln -s "$PWD/$1" "$bundle/smk-changes/written/$1"
    elif [ -L "$1" ] && { [ -n "$old" ] || [ -d "$1" ]; }; then
        note links "$1"
    fi
}

collect_deleted() {
    if [ -d "$1" ] && is_folder "$bundle/smk-work/$1"; then
        each collect_deleted "$1"
    elif [ -d "$1" ] || [ -d "$bundle/smk-work/$1" ] || ! exists "$bundle/smk-work/$1"; then
        note deleted "$1"
    fi
}

# shellcheck source=/dev/null
. "$bundle/declared.sh"
case $1 in
before)
    if ! { tar -xkf "$bundle/stand-ins.tar" && tar -xkf "$bundle/neighbours.tar" -C /; } 2>/dev/null; then
        # shellcheck source=/dev/null
        . "$bundle/stand-ins.sh"
    fi
    mkdir "$bundle/smk-before" "$bundle/not-sent"
    for_areas remember_folder
    tar -xf "$bundle/hops.tar" -C "$bundle" 2>/dev/null
    find "$bundle/smk-hops" -type l -exec touch -h -t 200001010000 {} +
    ;;
after)
    # Following this link shows whether the file system records access times.
    [ -e .snakemake/probe ] || true
    # A hop whose access time still equals its modification time hasn't been followed.
    find "$bundle/smk-hops" -type l -exec stat -c '%X %Y %n' {} + 2>/dev/null |
        sed -n '/^\([0-9]*\) \1 /!s|.*/|followed |p' >>"$bundle/smk-survey"
    ;;
changes)
    set -- written deleted links modes
    for kind; do mkdir -p "$bundle/smk-changes/$kind"; done
    if [ -d "$bundle/smk-before" ]; then
        for_areas each collect_written
        cd "$bundle/smk-before"
        for_areas each collect_deleted
    fi
    cd "$bundle/smk-changes"
    tar -chf "$bundle/smk-changes.tar" "$@"
    ;;
esac
