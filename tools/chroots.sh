# Debian chroots, one for each version of Wireshark that Debian has. Only the tests use them: .ci/matrix
# sources this file from the top of the checkout, calls `find_toolchain` and `open_folder`, and then `each_version`.
# shellcheck shell=bash

# For each Wireshark version: the release that has it, and whether Windows is compared with it.
versions_table() {
    cat <<'END'
4.0 bookworm
4.4 trixie   windows
4.6 sid      windows
END
}

readonly PACKAGES=(
    tshark wireshark-common wireshark-dev libwireshark-dev libwiretap-dev libwsutil-dev
    libclang-dev gcc libc6-dev pkg-config dpkg-dev git python3 jq util-linux ca-certificates
)
readonly HOME_THERE=/srv/kraft # our folder, as seen inside a chroot
readonly SOURCE=$HOME_THERE/source
readonly RUST_THERE=$HOME_THERE/rust # Debian's Rust is too old, so this machine's toolchain is mounted here

# Exits unless a folder is empty or does not exist.
require_empty() {
    [[ ! -e $1 || -z $(ls -A -- "$1/" 2>&1) ]] || { echo "$1 is not an empty folder. Name another one." >&2 && exit 1; }
}

# Sets `toolchain` to the folder of this machine's Rust. That of a distribution is spread over /usr, and would not run in a chroot.
# common.sh gets its own shell, because it uses some of this file's names.
# shellcheck disable=SC2016 # the inner shell expands these
find_toolchain() {
    toolchain=$(bash -euc '
        source tools/common.sh
        cargo=$(find_cargo) && toolchain=$(rust_sysroot) && [[ -f $toolchain/lib/rustlib/components ]] ||
            die "The chroots need Rust $(oldest_rust) or newer from rustup (https://rustup.rs)."
        echo "$toolchain"')
}

# Prepares the folder for chroots and logs, and the environment of programs in them. Sets `folder` and `environment`.
open_folder() {
    local lock
    umask 022 # apt and tshark run as other users, who must be able to read what root creates
    folder=${KRAFT_CHROOTS:-${TMPDIR:-/tmp}/kraft-chroots}
    # Parts of the folder are deleted, so it must be ours: each run leaves an empty lock file.
    [[ -f $folder/lock && ! -s $folder/lock ]] || require_empty "$folder"
    mkdir -p "$folder"
    folder=$(realpath "$folder")
    exec {lock}>"$folder/lock"
    flock --nonblock "$lock" || { echo "Another run is using $folder." >&2 && exit 1; }
    mapfile -t environment < <(lent_environment)
}

# Without names in `wanted`, all are selected.
is_selected() { ((${#wanted[@]} == 0)) || [[ " ${wanted[*]} " == *" $1 "* ]]; }

# Calls a function with the table row of each selected version.
each_version() {
    local row
    while read -ra row <&3; do
        if is_selected "${row[0]}"; then "$1" "${row[@]}"; fi
    done 3< <(versions_table)
}

# --- Output ----------------------------------------------------------------------------------------------------------

version='' # the Wireshark version being tested
log=''     # the file for the output of its commands
reason=''  # why it failed

say() { printf '%s  %-4s %s\n' "$(date +%H:%M:%S)" "$version" "$*"; }

# Runs a step and writes its output to the log. If the step fails, it becomes the reason.
attempt() {
    local step=$1
    shift
    say "$step"
    printf '\n==> %s\n' "$step" >>"$log"
    "$@" >>"$log" 2>&1 </dev/null && return
    reason="$step failed"
    return 1
}

fail_with() {
    reason=$*
    return 1
}

# --- Chroots ---------------------------------------------------------------------------------------------------------

# Runs a command in a chroot with /proc, /dev and Rust. The mounts end with the command. Some programs, such as PowerShell, need / to be one.
# shellcheck disable=SC2016 # the inner shell expands these
in_root() {
    unshare --mount -- bash -euc '
        toolchain=$1 rust_there=$2
        shift 2
        mount --bind "$1" "$1"
        mount --bind /proc "$1/proc"
        mount --rbind /dev "$1/dev"
        mkdir -p "$1$rust_there"
        mount --bind --read-only "$toolchain" "$1$rust_there"
        exec chroot "$@"' bash "$toolchain" "$RUST_THERE" "$@"
}

# The environment variables for programs in a chroot: settings of the network and of cargo, and the maintainer of packages.
lent_environment() {
    local name
    printf '%s\n' HOME=/root LANG=C.UTF-8 DEBIAN_FRONTEND=noninteractive PATH="$RUST_THERE/bin:/usr/sbin:/usr/bin:/sbin:/bin" \
        CARGO_HOME="$HOME_THERE/cargo" KRAFT_SWEEP=few KRAFT_WERROR=1
    # The timestamp of the package. The copy of the checkout has no git history, so it cannot find out itself.
    git -c safe.directory="$PWD" log -1 --format=SOURCE_DATE_EPOCH=%ct 2>/dev/null || true
    while read -r name; do
        case $name in
        CARGO_HOME | CARGO_TARGET_DIR | CARGO_BUILD_* | *TOKEN*) ;;
        DEBFULLNAME | DEBEMAIL | CARGO_* | *_proxy | *_PROXY | SSL_CERT_*) printf '%s\n' "$name=${!name}" ;;
        esac
    done < <(compgen -e)
}

# Copies the network settings of this machine to a chroot: DNS, certificates, and apt's proxy settings.
lend_network() {
    local root=$1 bundle=/etc/ssl/certs/ca-certificates.crt
    cp -L /etc/resolv.conf "$root/etc/resolv.conf"
    if [[ -f $bundle ]]; then
        mkdir -p "$root${bundle%/*}"
        cp -L "$bundle" "$root$bundle"
    fi
    if type -P apt-config >/dev/null; then
        apt-config dump | sed -nE '/^Acquire::(https?|ftp|Proxy|Retries|Check-|ForceIP)/Ip' >"$root/etc/apt/apt.conf.d/99lent"
    fi
}

# The Debian mirror of this machine, or with `-security`, that of the security updates; empty if it does not run Debian.
mirror() {
    local release suffix=${1:-}
    # shellcheck source=/dev/null
    release=$(. /etc/os-release && [[ ${ID:-} == debian ]] && echo "${VERSION_CODENAME:-}") || return 0
    # shellcheck disable=SC2016 # apt expands these
    apt-get indextargets --format '$(RELEASE) $(COMPONENT) $(REPO_URI)' 'Created-By: Packages' |
        awk -v release="$release$suffix" '$1 == release && $2 == "main" && !seen++ { print $3 }'
}

install_debootstrap() {
    apt-get update --quiet || true # a list may be unreachable; all that matters is the package
    DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends debootstrap
}

bootstrap() {
    local root=$1 suite=$2 from options=(--variant=minbase --include=ca-certificates)
    from=$(mirror)
    rm -rf -- "$root"
    unshare --mount -- debootstrap "${options[@]}" "$suite" "$root" ${from:+"$from"}
}

equip() {
    # Do not start services in the chroot, and do not wait for the disk after each file.
    install -m 755 /dev/stdin "$root/usr/sbin/policy-rc.d" <<<$'#!/bin/sh\nexit 101'
    echo force-unsafe-io >"$root/etc/dpkg/dpkg.cfg.d/fast"
    in_root "$root" env -i "${environment[@]}" sh -euc '
        dpkg --configure -a
        apt-get update --quiet
        apt-get install --quiet --yes --no-install-recommends "$@"' sh "$@"
}

is_bootstrapped() { [[ -x $1/usr/bin/apt-get && ! -e $1/debootstrap ]]; }

# Whether the chroot has all of these packages.
is_equipped() {
    local installed
    # shellcheck disable=SC2016 # dpkg-query expands it
    installed=$(in_root "$root" dpkg-query --show --showformat '${db:Status-Status} ${Package} ${binary:Package}\n') || return
    [[ -z $(comm -23 <(printf '%s\n' "$@" | sort) <(sed -n 's/^installed //p' <<<"$installed" | tr ' ' '\n' | sort -u)) ]]
}

# Installs packages in the chroot: `provide_there WHAT PACKAGE...`
provide_there() {
    local what=$1
    shift
    is_equipped "$@" || attempt "installing $what" equip "$@" || return
    lend_network "$root" # installing certificates has replaced the bundle
}

make_root() {
    local suite=$1
    ((EUID == 0)) || fail_with "root is needed to create the chroot" || return
    type -P debootstrap >/dev/null || attempt "installing debootstrap" install_debootstrap || return
    if ! is_bootstrapped "$root"; then
        attempt "creating a chroot with $suite" bootstrap "$root" "$suite" || return
    fi
    attempt "copying network settings" lend_network "$root" || return
    provide_there "Wireshark and build tools" "${PACKAGES[@]}"
}

# Prepares the chroot of a version, with a copy of the checkout. Sets `root`.
settle() {
    root=$folder/$1
    make_root "$1" || return
    has_wireshark || fail_with "$1 has Wireshark $(version_of tshark --version)" || return
    attempt "removing files of an interrupted run" clear_root || return
    attempt "copying the checkout" copy_checkout "$root$SOURCE" || return
    attempt "copying cargo's settings" copy_cargo_settings "$root$HOME_THERE/cargo"
}

clear_root() {
    local installed
    # shellcheck disable=SC2016 # dpkg-query expands it
    mapfile -t installed < <(there dpkg-query --show --showformat '${Package}\n' 'wireshark-kraft-*')
    ((${#installed[@]} == 0)) || there dpkg --purge "${installed[@]}" || return
    rm -f "$root"/usr/lib/*/wireshark/plugins/*/epan/kraft.so
}

# Runs a command in the chroot of the current version.
there() { in_root "$root" env -i "${environment[@]}" "$@"; }

# Runs a command in the chroot's copy of the checkout.
# shellcheck disable=SC2016 # the inner shell expands it
there_in_source() { there sh -c 'cd "$1" && shift && exec "$@"' sh "$SOURCE" "$@"; }

# The version number that a program's --version prints in the chroot; empty if it does not run.
version_of() { there "$@" 2>/dev/null | sed -nE '1s/^[^0-9]*([0-9]+(\.[0-9]+)*).*/\1/p'; }

is_wanted() { [[ $1 == "$version" || $1 == "$version".* ]]; }

has_wireshark() { is_wanted "$(version_of tshark --version)" && is_wanted "$(version_of pkg-config --modversion wireshark)"; }

# Makes a folder a copy of the working tree. The build output is kept in a folder beside it. Cargo only compares times, so a file
# gets the current time if its content has changed, and otherwise keeps its time.
copy_checkout() {
    local copy=$1 file
    local -A is_in_checkout=()
    git -c safe.directory="$PWD" ls-files -z --cached --others --exclude-standard >"$folder/checkout-files" || return
    while IFS= read -r -d '' file; do
        if [[ -f $file ]]; then is_in_checkout[$file]=yes; fi
    done <"$folder/checkout-files"

    mkdir -p "$copy" "$copy/../target" || return
    while IFS= read -r -d '' file; do
        [[ ${is_in_checkout[$file]:-} ]] || rm -- "$copy/$file" || return
    done < <(find "$copy" -mindepth 1 ! -type d -printf '%P\0')
    find "$copy" -mindepth 1 -type d -empty -delete

    for file in "${!is_in_checkout[@]}"; do
        cmp --silent -- "$file" "$copy/$file" || install -D -- "$file" "$copy/$file" || return
        chmod --reference="$file" -- "$copy/$file" || return
    done
    ln -s ../target "$copy/target"
}

# This machine's cargo settings, such as the registry.
copy_cargo_settings() {
    local settings=${CARGO_HOME:-$HOME/.cargo}/config.toml
    mkdir -p "$1"
    [[ ! -f $settings ]] || cp "$settings" "$1"
}
