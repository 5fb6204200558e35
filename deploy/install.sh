#!/bin/sh
# Installs or upgrades Tombolo, without root. Nothing happens before the last line, so a truncated copy is harmless.
set -eu

# `deploy/release --url` fills this in.
published=

usage() {
    cat <<END
Installs or upgrades the programs tombolo and tombolo-sim.

Usage: sh install.sh [--from FOLDER_OR_URL] [--to FOLDER]

  --from  Where the release's files are [default: ${published:-the folder of this script}]
  --to    Where to put the programs [default: ~/.local/bin]
END
}

say() { printf '%s\n' "$@"; }
has() { command -v "$1" >/dev/null 2>&1; }
quoted() { say "$1" | sed "s/'/'\\\\''/g; s/.*/'&'/"; }
fail() {
    say "install.sh: $*" >&2
    exit 1
}

parse_arguments() {
    from=$published to=${HOME:+$HOME/.local/bin}
    while [ $# -gt 0 ]; do
        case $1 in
            -h | --help) usage && exit ;;
            --from=*) from=${1#*=} ;;
            --to=*) to=${1#*=} ;;
            --from | --to)
                [ -n "${2:-}" ] || fail "$1 needs a value: see --help"
                if [ "$1" = --from ]; then from=$2; else to=$2; fi
                shift
                ;;
            *) fail "there is no option '$1': see --help" ;;
        esac
        shift
    done
    if [ -z "$from" ]; then
        from=$(dirname -- "$0")
        { [ -f "$0" ] && [ -f "$from/SHA256SUMS" ]; } || fail "cannot find the release's files: name their folder or URL with --from"
    fi
    case $to in
        '') fail "cannot tell where to install: name a folder with --to" ;;
        /*) ;;
        # Shells don't expand the tilde in --to=~/bin.
        \~/*) to=$HOME/${to#*/} ;;
        *) to=$PWD/$to ;;
    esac
}

detect_platform() {
    processor=$(uname -m)
    case $(uname -s) in
        Linux)
            system=linux
            case $(ldd --version 2>&1 || true) in
                *musl*) fail "this system uses musl, but the programs need glibc: use a system or container with glibc, such as Debian" ;;
            esac
            ;;
        Darwin)
            system=macos
            # Under Rosetta, uname reports an Intel processor.
            [ "$(sysctl -n hw.optional.arm64 2>/dev/null)" != 1 ] || processor=arm64
            ;;
        MINGW* | MSYS* | CYGWIN* | Windows*) fail "Tombolo doesn't run on Windows itself: try this script in WSL 2 (wsl --install)" ;;
        *) fail "Tombolo doesn't run on $(uname -s): use Linux or macOS" ;;
    esac
    [ "$processor" != arm64 ] || processor=aarch64
    platform=$system-$processor
}

# fetch FILE: copies a file of the release into the working folder.
fetch() {
    source=${from%/}/$1
    case $source in
        http://* | https://*)
            if has curl; then
                # Ubuntu's snap of curl can't write to hidden folders, even through a redirection, but it can write to a pipe.
                {
                    curl --fail --silent --show-error --location --speed-limit 1 --speed-time 60 \
                        --proto-redir "=https,${source%%:*}" "$source" || touch "$work/failed"
                } | cat >"$work/$1" && [ ! -e "$work/failed" ]
            elif has wget; then
                wget -q -O "$work/$1" "$source"
            else
                fail "cannot download without curl or wget: install one, or name a folder with --from"
            fi
            ;;
        *) cp -- "${source#file://}" "$work/$1" ;;
    esac || fail "cannot fetch $source: check that location and your free disk space, and try again"
}

checksum() {
    if has sha256sum; then
        sha256sum
    elif has shasum; then
        shasum -a 256
    else
        fail "cannot verify the archive: install sha256sum or shasum"
    fi
}

unpack() {
    fetch SHA256SUMS
    grep -q '^[0-9a-f]\{64\}  ' "$work/SHA256SUMS" || fail "$source is not a list of checksums: check that location"
    line=$(sed -n "/^[0-9a-f]\{64\}  tombolo-[0-9A-Za-z.-]*-$platform\.tar\.gz\$/{p;q;}" "$work/SHA256SUMS")
    [ -n "$line" ] || fail "this release has no archive for $platform: build Tombolo from source"
    archive=${line##* }
    fetch "$archive"
    sum=$(checksum <"$work/$archive")
    [ "${sum%% *}" = "${line%% *}" ] || fail "$archive has the wrong checksum, so nothing was installed: download it again"
    (cd "$work" && tar -xzof "$archive") || fail "cannot unpack $archive in $to: check that you have tar, gzip and free disk space"
    unpacked=$work/${archive%.tar.gz}
}

# Turns the output of `tombolo --version` into fields for sort. The z puts a release after its candidates, such as 1.0.0-rc.1.
version_key() { say "$1" | sed -n '1s/^tombolo \([0-9][^ +]*\).*/\1.z/p' | tr - .; }

# is_newer A B: tells whether A is a later version than B.
is_newer() {
    ! { version_key "$1" && version_key "$2"; } | LC_ALL=C sort -c -t . -k 1,1n -k 2,2n -k 3,3n -k 4,4 -k 5,5n 2>/dev/null
}

advise_on_path() {
    found=$(command -v tombolo || true)
    if [ -n "$found" ]; then
        [ "$(cd "$(dirname "$found")" && pwd -P)" != "$(cd "$to" && pwd -P)" ] || return 0
        say "Your shell finds $found instead. Remove that copy, or change your PATH."
    fi
    case ${SHELL:-} in
        */fish) say "To put the folder on your PATH, run:" "  fish_add_path $(quoted "$to")" && return ;;
        */*csh) profile=.cshrc line="setenv PATH " ;;
        */zsh) profile=.zshrc line="export PATH=" ;;
        */bash) profile=.bashrc line="export PATH=" ;;
        *) profile=.profile line="export PATH=" ;;
    esac
    [ "$system$profile" != macos.bashrc ] || profile=.bash_profile
    say "To put the folder on your PATH, run this line, and add it to ~/$profile:" "  $line$(quoted "$to"):\"\$PATH\""
}

main() {
    parse_arguments "$@"
    detect_platform
    # Within one file system, mv replaces a program atomically, and a running daemon keeps its old file.
    work=$(mkdir -p "$to" && mktemp -d "$to/.tombolo.XXXXXX") || fail "cannot write to $to: name another folder with --to"
    trap 'rm -rf "$work"' EXIT
    trap 'exit 1' HUP INT TERM
    to=$(cd "$to" && pwd)
    for program in tombolo tombolo-sim; do
        [ ! -d "$to/$program" ] || fail "$to/$program is a folder: move it, or name another folder with --to"
    done
    unpack
    version=$("$unpacked/tombolo" --version) ||
        fail "the program doesn't run here, so nothing was installed: build from source, or use --to if $to doesn't allow programs"

    next="To see it at work, run: tombolo demo"
    [ ! -e "$to/tombolo" ] || next="If a node is running, restart it to use this version: tombolo node stop && tombolo node start"
    installed=$("$to/tombolo" --version 2>/dev/null </dev/null || true)
    if is_newer "$installed" "$version"; then
        say "install.sh: warning: replacing the newer $installed with $version" >&2
        next="This version may not be able to read your node's data. To go back, run the install script of $installed."
    fi
    for program in tombolo-sim tombolo; do
        [ ! -e "$unpacked/$program" ] || mv -f "$unpacked/$program" "$to/$program" ||
            fail "cannot replace $to/$program: check its owner, or name another folder with --to"
    done
    say "Installed $version in $to."
    advise_on_path
    say "$next"
}

{ main "$@"; }
