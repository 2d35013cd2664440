# What the scripts share: messages, Wireshark's folders, and how to run cargo. They source this file from the top of the checkout.
# shellcheck shell=bash
source tools/requirements.sh

umask 022   # what is installed for all users must be readable for them
export HOME # bash sets it if it is missing, but does not export it
scratch=$(mktemp -d)
trap 'rm -rf -- "$scratch"' EXIT

# --- Messages --------------------------------------------------------------------------------------------------------

bold='' red='' yellow='' plain=''
if [[ -t 1 && -t 2 && -z ${NO_COLOR:-} ]]; then
    bold=$'\e[1m' red=$'\e[1;31m' yellow=$'\e[1;33m' plain=$'\e[0m'
fi

step() { printf '\n%s==> %s%s\n' "$bold" "$*" "$plain"; }
say() { printf '    %s\n' "$*"; }
warn() { printf '%swarning:%s %s\n' "$yellow" "$plain" "$*" >&2; }
die() {
    printf '\n%serror:%s %s\n' "$red" "$plain" "$*" >&2
    exit 1
}

# A number of seconds as `3 min 9 s`.
duration() { echo "$(($1 / 60)) min $(($1 % 60)) s"; }

# --- Wireshark's folders ---------------------------------------------------------------------------------------------

# `plugin_folder Personal` is for one user, and `plugin_folder Global` for all users.
plugin_folder() { wireshark_folder "$1 Plugins" /epan; }
profile_folder() { wireshark_folder "$1 configuration" /profiles/KRaft; }

# A folder with its name in `tshark -G folders`, and what comes after it. Prints nothing if there is no tshark.
wireshark_folder() { as_builder tshark -G folders 2>/dev/null | sed -nE "s#^$1:[[:space:]]*(.*[^/])/*\$#\1$2#p"; }

# The Debian package that a file or folder belongs to; empty if there is none.
package_of() { { dpkg-query --search -- "$1" 2>/dev/null || true; } | sed -n '1s/:.*//p'; }

# --- Cargo -----------------------------------------------------------------------------------------------------------

# A value for `cargo --config`, with which the test programs take much less time to build.
# shellcheck disable=SC2034 # for the scripts that source this file
readonly UNOPTIMIZED_TESTS='build.rustc-wrapper="tools/rustc-for-tests"'

# With sudo, cargo runs as the user who called it, so that root does not own files in that user's checkout.
builder=()
if ((EUID == 0)) && [[ ${SUDO_USER:-root} != root && $SUDO_USER == "$(stat -c %U .)" ]]; then
    builder=(sudo -u "$SUDO_USER" -H --)
fi
as_builder() { "${builder[@]}" "$@"; }

# shellcheck disable=SC2016 # the inner shell expands it: HOME is the builder's
cargo_home() { as_builder sh -c 'echo "${CARGO_HOME:-$HOME/.cargo}"'; }

# Runs a command as the builder, with the cargo that `provide` has found in PATH: `with_cargo [VARIABLE=VALUE]... COMMAND...`
with_cargo() {
    local name settings=()
    # sudo clears the environment.
    for name in KRAFT_SWEEP KRAFT_WERROR UPDATE_EXPECT CARGO_INCREMENTAL; do
        if [[ -v $name ]]; then settings+=("$name=${!name}"); fi
    done
    as_builder env PATH="${cargo%/*}:$PATH" "${settings[@]}" "$@"
}

# The folder of the toolchain that `cargo` belongs to.
rust_sysroot() { with_cargo rustc --print sysroot; }

# A line of `rustc --version --verbose`, such as `host`.
rustc_property() { with_cargo rustc --version --verbose | sed -n "s/^$1: //p"; }

# Runs cargo with the given arguments. If it fails, stops with the given message.
run_cargo() {
    local message=$1 locked
    shift
    say "\$ cargo --locked $*"
    with_cargo "$cargo" --locked "$@" && return
    locked=$(as_builder find target/ -name '.cargo-*lock' ! -writable -print -quit 2>/dev/null) || true
    [[ -z $locked ]] || die "You cannot write to $PWD/$locked. A previous run as root may have created it.
Remove the build output (sudo rm -rf ${PWD@Q}/target), then try again."
    die "$message; see the messages above."
}

# The timestamp of all that is packed. It comes from the sources, so that builds are reproducible.
fix_date() {
    SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git -c safe.directory="$PWD" log -1 --format=%ct 2>/dev/null || stat -c %Y Cargo.toml)}
    export SOURCE_DATE_EPOCH
}

# The version of this project.
release() { sed -nE 's/^version *= *"(.*)"/\1/p' Cargo.toml; }

# Runs cargo without paths of this machine, and without the build id, which depends on them:
# `[rustc_flag=FLAG] [profile_flag=FLAG] [lto_flag=FLAG] cargo_reproducibly SUBCOMMAND FOLDER [OPTION OF CARGO]...`
cargo_reproducibly() {
    local builder=("${builder[@]}") flags next=$'\x1f' # cargo's separator for flags that contain spaces
    flags="--remap-path-prefix=$PWD=.$next--remap-path-prefix=$(cargo_home)=cargo$next-Clink-arg=-Wl,--build-id=none"
    # If the source of the standard library is installed, rustc would use its path instead of this one.
    flags+="$next--remap-path-prefix=$(rust_sysroot)/lib/rustlib/src/rust=/rustc/$(rustc_property commit-hash)"
    flags+=${rustc_flag:+$next$rustc_flag}${profile_flag:+$next$profile_flag}${lto_flag:+$next$lto_flag}
    builder+=(env "CARGO_ENCODED_RUSTFLAGS=$flags")
    run_cargo "The build failed" "$1" --release --target-dir "${@:2}"
}

# `build_reproducibly FOLDER [OPTION OF CARGO]...`
build_reproducibly() { cargo_reproducibly build "$@"; }

# The same for one file, with fat link-time optimization. Cargo's own setting would skip the plugin, which is an rlib, too.
build_with_lto() { lto_flag=-Cembed-bitcode=yes cargo_reproducibly rustc "$@" -- -Clto=fat; }
build_command_with_lto() { build_with_lto "$@" --bin kraftshark; }
build_plugin_with_lto() { build_with_lto "$@" --lib --crate-type cdylib; }
