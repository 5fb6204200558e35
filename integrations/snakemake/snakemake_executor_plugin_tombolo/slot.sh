# shellcheck shell=sh
# Runs the step whose bundle is in the folder $1, in a container that other steps use before and after it.
# Tombolo resets this folder and the temporary ones. This script removes what is new in the others that steps write to.
set -e
# Unlike this folder, it survives a step that is killed.
baseline=${PWD%/*}/smk-baseline

exists() { [ -L "$1" ] || [ -e "$1" ]; }

# A step may have left read-only folders.
remove() { rm -rf "$@" 2>/dev/null || { find "$@" -type d -exec chmod u+rwx {} \; && rm -rf "$@"; }; }

# remember NUMBER FOLDER: records the folder's entries.
remember() {
    case $2/ in /dev/* | /proc/* | /sys/* | "${PWD%/*}"/*) return ;; esac
    [ -d "$2" ] || return 0
    mkdir "$baseline.new/$1"
    for path in "${2%/}"/* "${2%/}"/.[!.]* "${2%/}"/..?*; do
        if exists "$path"; then : >"$baseline.new/$1/${path##*/}"; fi
    done
}

# restore NUMBER FOLDER: removes the entries that `remember` hasn't seen.
restore() {
    [ -d "$baseline/$1" ] || return 0
    for path in "${2%/}"/* "${2%/}"/.[!.]* "${2%/}"/..?*; do
        if exists "$path" && [ ! -e "$baseline/$1/${path##*/}" ]; then remove "$path"; fi
    done
}

# Tombolo would send the step's other files to the user's node.
remove_bundle() {
    set --
    for path in *; do
        case $path in smk-batch | smk-results.tar | smk-changes.tar | smk-survey | smk-status) ;; *) set -- "$@" "./$path" ;; esac
    done
    remove "$@"
}

# shellcheck source=/dev/null
. smk-batch/folders.sh
if [ -d "$baseline" ]; then
    for_folders restore
else
    remove "$baseline.new"
    mkdir "$baseline.new"
    for_folders remember
    mv "$baseline.new" "$baseline"
fi

mv "$1"/* .
[ ! -d smk-batch/common ] || { mkdir -p smk-files && ln -s "$PWD"/smk-batch/common/* smk-files; }
# If the task failed with its step, Tombolo could blame the provider, and repeat it regardless of the rule's `retries:`.
status=0
sh step.sh 2>&1 || status=$?
echo $status >smk-status
remove_bundle || true
