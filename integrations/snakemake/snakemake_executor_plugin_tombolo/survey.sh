# shellcheck shell=sh
# Records the working folder and the linked folders `before` and `after` a step for survey.py,
# and collects the step's `changes` for undeclared.py.
set -e
bundle=${0%/*}
# The time of a crowd's stand-ins, which tells them from other links.
long_ago=197001030000

# Calls the function $1 with each entry of the folder $2, apart from a crowd. Unlike a list, this is safe for any name.
each() {
    if is_crowded "$2" && [ -d "$2" ]; then
        find "$2/" -mindepth 1 -maxdepth 1 \( ! -type l -o -newer "$bundle/smk-long-ago" \) -exec sh "$0" visit "$1" {} +
    else
        visit "$1" "$2"/* "$2"/.[!.]* "$2"/..?*
    fi
}

# visit FUNCTION PATH...
visit() {
    for path do
        # The name of the function is no entry: their paths start with a dot.
        case $path in "$1" | ./.snakemake | */__pycache__) continue ;; esac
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

# add_crowd HOP FOLDER [LIST SCRIPT]...: creates a stand-in for each name that the script leaves of a list.
add_crowd() (
    hop=$1
    mkdir "$bundle/not-sent/$hop"
    touch -t $long_ago "$bundle/smk-long-ago"
    { [ -d "$2" ] || mkdir -p "$2"; } 2>/dev/null && cd "$2" || exit 0
    shift 2
    IFS='
'
    set -f
    while [ $# != 0 ]; do
        # As for other stand-ins, a name may be taken, or the folder may belong to the image.
        # shellcheck disable=SC2046 # Each line is a word.
        {
            ln -s $(sed "$2 s|^|$bundle/smk-hops/$hop/|" "$bundle/$1") . || true
            touch -c -h -t $long_ago $(sed "$2 s|^|./|" "$bundle/$1") || true
        } 2>/dev/null
        shift 2
    done
)

# Filters lines from `stat`. A link whose access time still equals its modification time hasn't been read.
report_read() { LC_ALL=C sed -n "/^\([0-9]*\) \1 /!s|.*/|$1 |p" >>"$bundle/smk-survey"; }

# report_crowd HOP FOLDER: reports the stand-ins that have been read, unless that was only a listing.
report_crowd() (
    times=$(stat -c '%X %Y' "$bundle/smk-hops/$1" 2>/dev/null) || exit 0
    [ "${times% *}" != "${times#* }" ] && cd "$2" 2>/dev/null || exit 0
    find . -maxdepth 1 -type l ! -newer "$bundle/smk-long-ago" -exec stat -c '%X %Y %n' {} + | report_read "followed in $1"
)

# collect_crowd HOP FOLDER: collects what the step has written to stand-ins.
collect_crowd() {
    case $2 in /*) return 0 ;; esac
    for target in "$bundle/not-sent/$1"/* "$bundle/not-sent/$1"/.[!.]* "$bundle/not-sent/$1"/..?*; do
        link=$2/${target##*/}
        # shellcheck disable=SC3013 # See layout.sh.
        if [ "$link" -ef "$target" ] && ! exists "$bundle/smk-changes/written/$link"; then collect_written "$link"; fi
    done
}

unpack_neighbours() { [ ! -e "$bundle/neighbours.tar" ] || tar -xkf "$bundle/neighbours.tar" -C /; }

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
visit)
    shift
    visit "$@"
    ;;
before)
    if ! { tar -xkf "$bundle/stand-ins.tar" && unpack_neighbours; } 2>/dev/null; then
        # shellcheck source=/dev/null
        . "$bundle/stand-ins.sh"
    fi
    for_crowds add_crowd
    for_areas remember_folder
    tar -xf "$bundle/hops.tar" -C "$bundle" 2>/dev/null
    find "$bundle/smk-hops" -type l -exec touch -h -t 200001010000 {} +
    ;;
after)
    # Following this link shows whether the file system records access times.
    [ -e .snakemake/probe ] || true
    find "$bundle/smk-hops" -type l -exec stat -c '%X %Y %n' {} + 2>/dev/null | report_read followed
    for_crowds report_crowd
    ;;
changes)
    if [ -d "$bundle/smk-before" ]; then
        for_areas each collect_written
        for_crowds collect_crowd
        cd "$bundle/smk-before"
        for_areas each collect_deleted
    fi
    cd "$bundle/smk-changes"
    # Most steps change nothing else. An empty file then keeps Tombolo from reporting a missing output.
    for path in */* */.[!.]* */..?*; do
        if exists "$path"; then exec tar -chf "$bundle/smk-changes.tar" written deleted links modes; fi
    done
    : >"$bundle/smk-changes.tar"
    ;;
esac
