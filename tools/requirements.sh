# What is needed to build and test the plugin, and how to install it. common.sh sources this file.
# shellcheck shell=bash

readonly OLDEST_WIRESHARK=4.0 NEWEST_WIRESHARK=5.0 # the minor versions that were tested
readonly OLDEST_JAVA=25
readonly FOR_COMMAND=(compiler certificates cargo)
readonly FOR_PLUGIN=(tshark pkg-config headers libclang)
readonly TO_BUILD=("${FOR_PLUGIN[@]}" "${FOR_COMMAND[@]}")
readonly TO_TEST=(sharkd setpriv pytest jq git)
readonly TO_MEASURE=(valgrind time) # for the slow tests

# Each need and the packages that contain it. The function `has_<need>` tests for it; without one, it is a program of that name.
needs_table() {
    cat <<END
need         | what it is                               | apt                             | dnf                         | pacman
tshark       | tshark $OLDEST_WIRESHARK or newer                      | tshark                          | wireshark-cli               | wireshark-cli
sharkd       | sharkd (to test what the window shows)   | wireshark-common                | wireshark-cli               | wireshark-cli
headers      | Wireshark's development headers          | libwireshark-dev libglib2.0-dev | wireshark-devel glib2-devel | wireshark-cli glib2
libclang     | libclang and its headers                 | clang                           | clang-devel                 | clang
compiler     | a C compiler and the C library's headers | gcc libc6-dev                   | gcc glibc-devel             | gcc
pkg-config   | pkg-config                               | pkg-config                      | pkgconf-pkg-config          | pkgconf
cargo        | Rust $(oldest_rust) or newer                      | cargo                           | cargo                       | rust
certificates | CA certificates (to download crates)     | ca-certificates                 | ca-certificates             | ca-certificates
setpriv      | setpriv (to run tests as non-root)       | util-linux                      | util-linux                  | util-linux
valgrind     | valgrind (to count instructions)         | valgrind                        | valgrind                    | valgrind
time         | GNU time (to measure memory)             | time                            | time                        | time
pytest       | pytest (to run an example in the docs)   | python3-pytest                  | python3-pytest              | python-pytest
jq           | jq (to run examples in the docs)         | jq                              | jq                          | jq
git          | git (to test cargo install --git)        | git                             | git                         | git
codespell    | codespell (to check the spelling)        | codespell                       | codespell                   | codespell
shellcheck   | ShellCheck (to check shell scripts)      | shellcheck                      | ShellCheck                  | shellcheck
java         | Java $OLDEST_JAVA or newer (for Spark)             | openjdk-$OLDEST_JAVA-jre-headless         | java-$OLDEST_JAVA-openjdk-headless    | jre-openjdk-headless
venv         | Python $(oldest_python) or newer, with venv          | python3-venv                    | python3                     | python
chromium     | Chromium (to test the web page)          | chromium                        | chromium                    | chromium
wireshark    | Wireshark (to test its window)           | wireshark                       | wireshark                   | wireshark-qt
Xvfb         | Xvfb (to test the window)                | xvfb                            | xorg-x11-server-Xvfb        | xorg-server-xvfb
xdotool      | xdotool (to test the window)             | xdotool                         | xdotool                     | xdotool
xclip        | xclip (to test the window)               | xclip                           | xclip                       | xclip
openssl      | openssl (to test the benchmark)          | openssl                         | openssl                     | openssl
c++          | a C++ compiler (to build libFuzzer)      | g++                             | gcc-c++                     | gcc
dpkg-dev     | Debian's packaging tools                 | dpkg-dev                        |                             |
glib         | GLib's development files                 | libglib2.0-dev                  |                             |
mingw        | MinGW for the UCRT (Debian 13 has it)    | gcc-mingw-w64-ucrt64            |                             |
dlltool      | dlltool (rustc calls it for Windows)     | binutils-mingw-w64-x86-64       |                             |
zip          | zip                                      | zip                             | zip                         | zip
END
}

# A cell of the table: `cell_of NEED COLUMN`.
cell_of() { needs_table | awk -F' *[|] *' -v need="$1" -v column="$2" \
    'NR == 1 { for (i = 1; i <= NF; i++) if ($i == column) wanted = i } $1 == need { print $wanted }'; }

# --- Versions --------------------------------------------------------------------------------------------------------

# The version number that a program's --version prints; empty if it does not run.
version_of() { as_builder "$1" --version 2>/dev/null | sed -nE '1s/^[^0-9]*([0-9]+(\.[0-9]+)*).*/\1/p'; }
headers_version() { pkg-config --modversion wireshark; }
minor_of() { cut -d. -f1,2 <<<"$1"; }
at_least() { [[ -n $1 ]] && printf '%s\n' "$2" "$1" | sort -V -c 2>/dev/null; }
oldest_rust() { sed -nE 's/^rust-version *= *"(.*)"/\1/p' Cargo.toml; }
oldest_python() { cat .python-version; }

# The first cargo that is new enough, in PATH, in rustup's folder (which is not always in PATH), or in one of Ubuntu's for each version.
find_cargo() {
    local cargo
    while read -r cargo; do
        if at_least "$(version_of "$cargo")" "$(oldest_rust)"; then
            printf '%s\n' "$cargo"
            return
        fi
    done < <(type -aP cargo || true; printf '%s\n' "$(cargo_home)/bin/cargo" /usr/lib/rust-*/bin/cargo)
    return 1
}

# --- What is missing -------------------------------------------------------------------------------------------------

has_headers() { pkg-config --exists wireshark 2>/dev/null; }
has_compiler() { cc -x c -o "$scratch/program" - <<<'int main(void) { return 0; }' 2>/dev/null; }
has_cargo() { find_cargo >/dev/null; }
has_certificates() { [[ -n ${SSL_CERT_FILE:-}${CARGO_HTTP_CAINFO:-} ]] || compgen -G '/etc/ssl/certs/*' >/dev/null; }
has_venv() { at_least "$(version_of python3)" "$(oldest_python)" && python3 -c 'import ensurepip' 2>/dev/null; }
has_java() { at_least "$(version_of "${JAVA_HOME:+$JAVA_HOME/bin/}java")" "$OLDEST_JAVA"; }
has_dpkg-dev() { type -P dpkg-gencontrol >/dev/null; }
has_glib() { pkg-config --exists glib-2.0 2>/dev/null; }
has_mingw() { type -P x86_64-w64-mingw32ucrt-gcc >/dev/null; }
has_dlltool() { type -P x86_64-w64-mingw32-dlltool >/dev/null; }

# Looks where bindgen looks. bindgen also needs clang's own headers, not only the library.
has_libclang() {
    [[ -z ${LIBCLANG_PATH:-} ]] || return 0
    { has_library '*/libclang.so*' || has_library '*/libclang-[0-9]*.so*'; } && has_library '*/clang/*/include/stddef.h'
}
has_library() { [[ -n $(find /usr/lib /usr/lib64 /usr/local/lib -path "$1" -print -quit 2>/dev/null) ]]; }

missing_of() {
    local need
    for need; do
        if declare -F "has_$need" >/dev/null; then "has_$need"; else type -P "$need" >/dev/null; fi || printf '%s\n' "$need"
    done
}

# --- Installing it ---------------------------------------------------------------------------------------------------

may_be_root() { ((EUID == 0)) || type -P sudo >/dev/null; }

as_root() {
    may_be_root || die "Root is needed, but sudo is not available. Run this as root:

    $*

Then try again as a normal user."
    ((EUID == 0)) || set -- sudo "$@"
    say "\$ $*"
    "$@"
}

# Prints nothing if it is none of those that this script can use.
package_manager() {
    local kin
    # shellcheck source=/dev/null
    kin=$(. /etc/os-release && echo "${ID:-} ${ID_LIKE:-}") || true
    case " $kin " in
    *' debian '* | *' ubuntu '*) echo apt ;;
    *' fedora '*) echo dnf ;;
    *' arch '*) echo pacman ;;
    esac
}

has_lists() { compgen -G '/var/lib/apt/lists/*_Packages*' >/dev/null; }

# New machines have no package lists, and old lists name packages that no longer exist.
refresh_lists() {
    [[ ! -v are_lists_fresh ]] || return 0
    are_lists_fresh=yes
    if may_be_root || ! has_lists; then
        as_root apt-get update --quiet || warn "apt-get could not update all package lists; continuing with the existing ones."
    fi
}

offered_by_apt() { LC_ALL=C apt-cache policy "$1" | sed -nE 's/^ *Candidate: *([0-9]+:)?([0-9.]+).*/\2/p'; }

# The version that the package manager would install for a need; empty if it has none.
offered_version() {
    local manager package
    manager=$(package_manager)
    read -r package _ < <(cell_of "$1" "$manager")
    case $manager in
    apt) offered_by_apt "$package" ;;
    dnf) dnf --quiet repoquery --queryformat '%{version}\n' "$package" </dev/null | grep '^[0-9]' | sort -V | tail -n 1 ;;
    pacman) LC_ALL=C pacman -Si "$package" | sed -nE 's/^Version *: *([0-9]+:)?([0-9.]+).*/\2/p' | sed -n 1p ;;
    esac || true
}

# Stops unless the package manager offers a need in a version: `require_offered NEED VERSION WHAT_TO_DO_INSTEAD`
require_offered() {
    local offered=''
    if [[ $(package_manager) == apt ]]; then refresh_lists; fi
    if [[ -n $(package_manager) ]]; then offered=$(offered_version "$1"); fi
    at_least "$offered" "$2" || die "This needs $(cell_of "$1" 'what it is')${offered:+, but this distribution offers $offered}.
$3, then try again."
}

has_rustup() { type -P rustup >/dev/null || [[ -x $(cargo_home)/bin/rustup ]]; }

# The Rust, Python and Java of many distributions are too old. If one of these needs is missing and no package would help,
# this stops with an instruction. It installs nothing.
require_obtainable() {
    local need
    for need in $(missing_of "$@"); do
        case $need in
        cargo)
            ! has_rustup || die "This needs Rust $(oldest_rust) or newer. Run 'rustup update stable' and 'rustup default stable', then try again."
            require_offered cargo "$(oldest_rust)" "Install Rust with rustup (https://rustup.rs; no root needed)"
            ;;
        venv) require_offered venv "$(oldest_python)" "Install it, for example with uv or pyenv, put its python3 first in PATH" ;;
        java) require_offered java "$OLDEST_JAVA" "Install it, for example from https://adoptium.net, set JAVA_HOME" ;;
        esac
    done
}

# The package managers show what they will install and prompt for confirmation, unless the run is non-interactive.
install_packages() {
    local unasked=yes
    if [[ -t 0 ]]; then unasked=''; fi
    case $1 in
    apt) as_root env DEBIAN_FRONTEND=noninteractive apt-get install --no-install-recommends ${unasked:+--yes} "${@:2}" ;;
    dnf) as_root dnf install ${unasked:+--assumeyes} "${@:2}" ;;
    pacman) as_root pacman -S --needed ${unasked:+--noconfirm} "${@:2}" ;;
    esac || die "The packages were not installed; see the messages above."
}

install_needs() {
    local manager need packages=''
    manager=$(package_manager)
    [[ -n $manager ]] || die "This script can install packages only with apt, dnf and pacman. Install what is missing, then try again."
    if [[ $manager == apt ]]; then refresh_lists; fi
    for need; do packages+=" $(cell_of "$need" "$manager")"; done
    # shellcheck disable=SC2086 # names of packages are words
    install_packages "$manager" $packages
    hash -r
    for need in $(missing_of "$@"); do
        die "Still missing after the installation: $(cell_of "$need" 'what it is'). Check that PATH ($PATH) does not find another program first."
    done
}

# Sets `obstacle` to the reason why neither the installed nor the offered Wireshark can have the plugin; empty if one can.
# It installs nothing.
find_obstacle() {
    local missing tshark headers whose='the installed tshark is'
    obstacle=''
    missing=$(missing_of "${FOR_PLUGIN[@]}")
    if [[ -n $missing && -z $(package_manager) ]]; then
        obstacle="The plugin needs $(describe_needs "$missing"). This script can install packages only with apt, dnf and pacman."
        return
    fi
    if [[ -n $missing && $(package_manager) == apt ]] && may_be_root; then refresh_lists; fi

    if [[ $missing == *tshark* ]]; then
        tshark=$(offered_version tshark)
        whose='this distribution offers'
    else
        tshark=$(version_of tshark) || true
    fi
    if [[ $missing == *headers* ]]; then headers=$(offered_version headers); else headers=$(headers_version); fi

    if [[ -z $tshark ]]; then
        obstacle="No working tshark is installed or in the package lists. Update these lists as root, or install Wireshark $OLDEST_WIRESHARK or newer."
    elif ! at_least "$tshark" "$OLDEST_WIRESHARK"; then
        obstacle="The plugin needs Wireshark $OLDEST_WIRESHARK or newer, but $whose $tshark.
Install a newer Wireshark and its development headers: https://www.wireshark.org/download.html"
    elif [[ $(minor_of "$tshark") != "$(minor_of "$headers")" ]]; then
        obstacle="The plugin needs the development headers of Wireshark $tshark, but ${headers:+those of }${headers:-none} are available.
Install the matching headers (set PKG_CONFIG_PATH to the directory of their wireshark.pc), or put a matching tshark first in PATH."
    fi
}

# Some needs, one on each line, in words.
describe_needs() {
    local need
    while read -r need; do cell_of "$need" 'what it is'; done <<<"$1" | paste -s -d , | sed 's/,/, /g'
}

require_wireshark() {
    find_obstacle
    [[ -z $obstacle ]] || die "$obstacle
kraftshark needs no Wireshark. To install it: ./install.sh --no-plugin
To test it, install pytest, and run: cargo test --no-default-features --features cli"
}

# Installs those of the given needs that are missing. If cargo is one of them, sets `cargo` to the one to use.
provide() {
    local missing need
    step "Checking requirements"
    [[ -w $HOME ]] || die "Your home directory $HOME is not writable. Set HOME to a writable directory, then try again."
    require_obtainable "$@"
    if [[ " $* " == *' tshark '* ]]; then require_wireshark; fi
    mapfile -t missing < <(missing_of "$@")
    if ((${#missing[@]} > 0)); then
        for need in "${missing[@]}"; do say "missing: $(cell_of "$need" 'what it is')"; done
        install_needs "${missing[@]}"
    fi
    if [[ " $* " == *' cargo '* ]]; then
        cargo=$(find_cargo)
        say "cargo $(version_of "$cargo") ($cargo)"
    fi
    if [[ " $* " == *' tshark '* ]]; then
        say "Wireshark $(version_of tshark), headers $(headers_version)"
        warn_if_untested
    fi
}

# A newer Wireshark may break the build, or change results without an error.
warn_if_untested() {
    local version
    version=$(version_of tshark) || true
    at_least "$NEWEST_WIRESHARK" "$(minor_of "$version")" ||
        warn "The plugin has not been tested with Wireshark $version, only up to $NEWEST_WIRESHARK."
}
