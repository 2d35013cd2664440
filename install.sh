#!/usr/bin/env bash
# Builds and installs the plugin for this machine's Wireshark, and the command kraftshark. Usage: ./install.sh --help
# Start reading at the bottom: `main` calls the steps, which are defined above it.
set -euo pipefail

# This comes first, because the rest needs GNU tools and a newer bash than that of macOS.
if [[ $(uname -s) == Darwin ]]; then
    cat >&2 <<'END'
This script is for Linux. On macOS, install Rust (https://rustup.rs), and then:

    for the plugin and kraftshark   follow the steps in docs/install.md, under "macOS"
    for kraftshark alone            cargo install --locked --path . --no-default-features --features cli
END
    exit 1
fi

cd -- "$(dirname -- "$(readlink -f -- "$0")")"
source tools/common.sh

readonly CAPTURE=captures/faults/problem-duplicate-id.pcap
readonly REGISTRATION_FRAME=92 # the request of the second broker in that capture
readonly PROFILE=packaging/profile/KRaft
readonly COMMAND=bin/kraftshark # below the prefix
# The manual page and the shell completions. They have the same paths below packaging and below the prefix.
readonly SHARED_FILES=(
    share/man/man1/kraftshark.1
    share/bash-completion/completions/kraftshark
    share/fish/vendor_completions.d/kraftshark.fish
    share/zsh/site-functions/_kraftshark
)

usage() {
    cat <<'END'
Usage: ./install.sh [--no-plugin | --test [--long | --checked [NAME]...] | --package | --uninstall | --help]

  (no option)   build and install the plugin, its Wireshark profile and the command kraftshark, then diagnose an example
  --no-plugin   install only kraftshark, which needs no Wireshark. That also happens if no Wireshark 4.0 or newer is available
  --test        run the quick tests with the same build, which is made first if needed; it is not installed
    --long      with all quick tests of the plugin, which start tshark about a thousand times
    --checked   for contributors: also run the slow tests, in a second build with overflow checks. Exhaustive tests and those
                in a browser only run if they are named. A NAME is any part of a test's name
  --package     build a Debian package for this machine's version of Wireshark; the package is not installed
  --uninstall   remove the plugin, the profile and the command
  --help        show this help

The first four install missing build tools, after asking. Only that needs sudo. If the distribution's Rust is too old,
they install nothing, and tell you how to get a newer one.

If you run the script as a normal user, it installs for you alone: kraftshark, its manual page and its shell completions go to
~/.local. As root, it installs for all users, because Wireshark ignores personal plugins when root runs it: they go to /usr/local.
END
}

# --- Plugin ----------------------------------------------------------------------------------------------------------

# Files of a package must be left to the package manager. And if there is a copy for all users, Wireshark ignores a personal one.
check_global_copy() {
    local copy package
    copy=$(plugin_folder Global)/kraft.so
    [[ -e $copy ]] || return 0
    package=$(package_of "$copy")
    [[ -z $package ]] || die "$copy belongs to the package $package.
Remove the package first (sudo apt purge $package), or build a new one (./install.sh --package)."
    ((EUID == 0)) || die "The plugin is already installed for all users ($copy), and Wireshark would ignore a personal copy.
Update it (sudo ./install.sh) or remove it (sudo ./install.sh --uninstall)."
}

# tshark also runs if it cannot load the plugin, so check its list of plugins.
check_loaded() {
    local loaded
    loaded=$(tshark -G plugins 2>"$scratch/stderr" | awk -F' *\t' '$1 == "kraft.so" { print $NF }') || true
    if [[ $loaded -ef $1 ]]; then return; fi
    [[ -z $loaded ]] || die "tshark loads another copy of the plugin, $loaded. Remove that copy, then try again."
    ((EUID == 0)) || (($(id -g) != 0)) ||
        die "Wireshark ignores personal plugins if it runs with the group of root. Run this with another group."
    die "tshark does not load the new plugin, so it was not installed. $(grep -i kraft "$scratch/stderr" || echo 'tshark gives no reason.')
If the message is about a version or a symbol, the installed headers ($(headers_version)) do not match $(type -P tshark). Install the matching headers, then try again."
}

# Installs a built plugin at the given path. Unless tshark loads it, the previous one is put back, even after Ctrl-C.
put_plugin() (
    built=$1 plugin=$2
    step "Installing the plugin"
    mkdir -p "${plugin%/*}" || die "The directory ${plugin%/*} cannot be created. Check its permissions, then try again."
    if [[ -e $plugin ]]; then mv -f "$plugin" "$plugin.previous" || die "$plugin cannot be replaced."; fi
    trap 'rm -f "$plugin"; if [[ -e $plugin.previous ]]; then mv "$plugin.previous" "$plugin"; fi' EXIT
    install -m 644 "$built" "$plugin" || die "$plugin cannot be written."
    check_loaded "$plugin"
    trap - EXIT
    rm -f "$plugin.previous"
    say "$plugin"
)

# All copies of the plugin, for all versions of Wireshark. If tshark is gone, looks in the usual folders.
# Each path ends with a null byte, because the name of a folder may contain a newline.
copies() {
    local folders folder copy
    mapfile -t folders < <(plugin_folder Personal; plugin_folder Global)
    ((${#folders[@]} > 0)) || folders=({~/.local,/usr,/usr/local}/lib{,64,/*-linux-gnu}/wireshark/plugins/4.0/epan)
    for folder in "${folders[@]}"; do
        for copy in "${folder%/*/epan}"/*/epan/kraft.so; do
            [[ ! -f $copy ]] || printf '%s\0' "$copy"
        done
    done
}

# After an upgrade of Wireshark, the copy for the old version is still there. And the copy for all users hides a personal one.
warn_of_other_copies() {
    local copy
    while IFS= read -r -d '' copy; do
        [[ $copy -ef $1 ]] ||
            warn "There is another copy of the plugin, which this Wireshark does not use. If you do not need it: rm ${copy@Q}"
    done < <(copies)
}

# --- Command ---------------------------------------------------------------------------------------------------------

# `prefix Personal` is for one user, and `prefix Global` for all users.
prefix() { if [[ $1 == Global ]]; then echo /usr/local; else echo "$HOME/.local"; fi; }

# The package that owns a file. Its folder may be a link, such as /usr/local/bin to /usr/bin.
owner_of() {
    local folder=${1%/*}
    if [[ -d $folder ]]; then folder=$(realpath "$folder"); fi
    package_of "$folder/${1##*/}"
}

check_command_is_ours() {
    local name file package
    for name in "$COMMAND" "${SHARED_FILES[@]}"; do
        file=$1/$name
        package=$(owner_of "$file")
        [[ -z $package ]] || die "$file belongs to the package $package. Remove the package first: sudo apt purge $package"
    done
}

# Installs a built command below a prefix. The previous one is only replaced if the new one runs there.
put_command() (
    built=$1 prefix=$2 command=$2/$COMMAND
    step "Installing the command kraftshark"
    [[ ! -d $command ]] || die "$command is a folder. Move it away, then try again."
    trap 'rm -f "$command.new"' EXIT
    install -D -m 755 "$built" "$command.new" || die "$command cannot be written. Check the permissions of its folder, then try again."
    "$command.new" --version >"$scratch/stderr" 2>&1 || die "$(<"$scratch/stderr")
The new kraftshark does not run in ${command%/*}, so it was not installed."
    mv -f "$command.new" "$command"
    say "$command"
    for name in "${SHARED_FILES[@]}"; do
        install -D -m 644 "packaging/$name" "$prefix/$name" ||
            die "$prefix/$name cannot be written. Check the permissions of its folder, then try again."
        say "$prefix/$name"
    done
)

# Warns if typing kraftshark does not start the given file.
warn_of_path() {
    local found folder=${1%/*}
    found=$(type -P kraftshark) || true
    if [[ -z $found ]]; then
        warn "$folder is not in PATH, so your shell does not find kraftshark. Run this, and add it to ~/.profile:
    export PATH=${folder@Q}:\$PATH"
    elif [[ ! $found -ef $1 ]]; then
        warn "Your shell finds another kraftshark, $found. Remove it, or put $folder first in PATH."
    fi
}

# --- Profile ---------------------------------------------------------------------------------------------------------

# Deletes the files of our profile from a folder, and then that folder. Fails if other files are left.
delete_profile() {
    local file
    for file in "$PROFILE"/*; do rm -f -- "$1/${file##*/}" 2>/dev/null || return; done
    rmdir -- "$1" 2>/dev/null
}

# Users change their profiles, so an existing one is never overwritten. It may be a link to a disk that is not mounted.
put_profile() {
    local folder=$1
    step "Installing the Wireshark profile KRaft (columns, colors and filter buttons)"
    if [[ -e $folder || -L $folder ]]; then
        say "$folder already exists and is not changed"
    elif mkdir -p "$folder" && install -m 644 -t "$folder" "$PROFILE"/*; then
        say "$folder"
    else
        delete_profile "$folder" || true # the next run must not take a part of the profile for a changed one
        warn "The profile could not be copied to $folder. The plugin works without it."
        return
    fi
    say "Select it in Wireshark (Edit > Configuration Profiles), or run: wireshark -C KRaft"
}

# The possible folders of the profile. If tshark is gone, the usual ones.
profile_folders() {
    local folders
    mapfile -t folders < <(profile_folder Personal; profile_folder Global)
    ((${#folders[@]} > 0)) || folders=({"${XDG_CONFIG_HOME:-$HOME/.config}",/usr/share,/usr/local/share}/wireshark/profiles/KRaft)
    printf '%s\n' "${folders[@]}"
}

# Whether each file of a profile has the same text as ours. Wireshark itself changes `recent`, so that name is skipped.
# Anything else that cannot be compared, such as a folder, counts as a change. A minimal system has neither diff nor cmp.
is_profile_unchanged() (
    shopt -s dotglob
    for file in "$1"/*; do
        [[ $file != */recent || -d $file ]] || continue
        ours=$PROFILE/${file##*/}
        [[ -f $ours && $(<"$file") == "$(<"$ours")" ]] || return
    done
)

# --- Removing --------------------------------------------------------------------------------------------------------

# Removes the folder of a path if it is empty, and so on, up to the one called `wireshark`. Other folders stay.
remove_empty_parents() {
    local folder=${1%/*} top=${1%/wireshark/*}
    [[ -n $(package_of "$folder") ]] || (cd "$top" && rmdir --parents ".${folder#"$top"}") 2>/dev/null || true
}

# Removes a file of ours.
remove() {
    if ! rm -f -- "$1" 2>/dev/null; then
        left+=("$1")
        return
    fi
    say "removed $1"
    # The folders of the command are shared with other programs.
    [[ ${1##*/} != kraft.so ]] || remove_empty_parents "$1"
}

# The installed files of the command, each with a null byte. A folder with such a name is the user's.
command_files() {
    local name file
    for name in "$COMMAND" "${SHARED_FILES[@]}"; do
        for file in {"$(prefix Personal)","$(prefix Global)"}/"$name"; do
            [[ ! -f $file ]] || printf '%s\0' "$file"
        done
    done
}

remove_programs() {
    local copy package
    while IFS= read -r -d '' copy; do
        found=yes package=$(owner_of "$copy")
        if [[ -n $package ]]; then
            say "$copy belongs to the package $package and was not removed. To remove it: sudo apt purge $package"
        else
            remove "$copy"
        fi
    done < <(copies; command_files)
}

# Removes the profile only if the user has not changed it.
remove_profiles() {
    local folder
    while read -r folder; do
        if [[ ! -d $folder || -n $(package_of "$folder/preferences") ]]; then
            continue
        elif [[ -L $folder ]] || ! is_profile_unchanged "$folder"; then
            say "kept $folder, because it is not as installed"
        elif delete_profile "$folder"; then
            say "removed $folder"
            remove_empty_parents "$folder"
        else
            left+=("$folder")
        fi
    done < <(profile_folders)
}

# --- Tests -----------------------------------------------------------------------------------------------------------

# The arguments of both functions are those of `cargo test`.
build_tests() {
    step "Building the tests (some minutes at first)"
    run_cargo "The tests cannot be built" test --no-run "$@"
}

run_tests() {
    step "[after $SECONDS s] Running the tests, with the plugin in tshark"
    run_cargo "Tests failed (to run one again: ./install.sh --test --checked NAME)" test --no-fail-fast "$@"
}

# --- The options -----------------------------------------------------------------------------------------------------

# Prints the tree of a BrokerRegistration request, which shows that tshark uses the plugin.
show_registration() {
    local tree filter="frame.number == $REGISTRATION_FRAME"
    step "Example: a broker asks to register"
    say "\$ tshark -r $CAPTURE -Y '$filter' -O kraft"
    tree=$(tshark -r "$CAPTURE" -Y "$filter" -O kraft 2>"$scratch/stderr") && [[ $tree == *BrokerRegistration* ]] ||
        die "$(<"$scratch/stderr")
tshark could not decode $CAPTURE."
    sed -n '/^Apache Kafka/,$p' <<<"$tree"
}

# Prints the report of the same capture.
show_report() {
    local command=$1
    step "Example: a broker does not start. Why?"
    say "\$ kraftshark $CAPTURE"
    "$command" "$CAPTURE" || die "kraftshark could not read $CAPTURE."
}

# Names a program that people need next, but the build does not. It may be in a folder that only root has in PATH.
name_if_absent() {
    local program=$1 purpose=$2
    PATH=$PATH:/usr/sbin:/sbin type -P "$program" >/dev/null || say "$program is not installed. You need it $purpose."
}

show_next_steps() {
    step "Next steps"
    cat <<'END'
    Capture your own:    sudo tcpdump -i any -w kafka.pcap 'icmp or icmp6 or port 53 or (tcp and not port 22)'
    Diagnose it:         kraftshark kafka.pcap
    For a ticket:        kraftshark --html --mask kafka.pcap > kafka.html
    More:                README.md, man kraftshark
END
    name_if_absent tcpdump "to capture"
    say "The folder target ($(du -sh target | cut -f 1)) is only needed to build again. You may delete it."
}

# Sets `whose` and `prefix`.
choose_destination() {
    whose=Personal
    ((EUID != 0)) || whose=Global
    if ((EUID == 0)) && [[ -n ${SUDO_USER:-} ]]; then
        say "With sudo, everything is installed for all users. To install for $SUDO_USER only, run the script without sudo."
    fi
    prefix=$(prefix "$whose")
    check_command_is_ours "$prefix"
}

install_command() {
    provide "${FOR_COMMAND[@]}"
    step "Building kraftshark (this takes a few minutes)"
    run_cargo "The build failed" build --release --target-dir target --bin kraftshark --no-default-features --features cli
    put_command target/release/kraftshark "$prefix"
    show_next_steps
    show_report "$prefix/$COMMAND"
    warn_of_path "$prefix/$COMMAND"
}

# Builds both programs, and installs the plugin. In this subshell, a failure does not end the script.
try_plugin() (
    set -e
    provide "${TO_BUILD[@]}"
    check_global_copy
    step "Building the plugin and the command (this takes a few minutes)"
    run_cargo "The build failed" build --release --target-dir target
    plugin=$(plugin_folder "$whose")/kraft.so
    put_plugin target/release/libkraft.so "$plugin"
    warn_of_other_copies "$plugin"
)

install_both() {
    local status
    # As the condition of an `if`, the subshell would ignore its `set -e`.
    set +e
    try_plugin
    status=$?
    set -e
    if ((status != 0)); then
        warn "Continuing with kraftshark alone."
        install_command
        warn_if_untested
        die "Only kraftshark was installed. For the plugin, see the first error above."
    fi
    put_profile "$(profile_folder "$whose")"
    put_command target/release/kraftshark "$prefix"
    show_next_steps
    say "After an upgrade of Wireshark to another minor version, run ./install.sh again."
    name_if_absent wireshark "for the GUI"
    show_registration
    show_report "$prefix/$COMMAND"
    say "The plugin has the same report: Kafka > Diagnosis, or tshark -q -r $CAPTURE -z kraft,report"
    warn_if_untested
    warn_of_path "$prefix/$COMMAND"
}

install_what_fits() {
    require_obtainable cargo # without it, not even kraftshark can be built
    find_obstacle
    if [[ -z $obstacle ]]; then
        install_both
        return
    fi
    warn "$obstacle
Continuing with kraftshark alone, which needs no Wireshark."
    install_command
    warn "Only kraftshark was installed. $obstacle"
}

uninstall() {
    local found='' left=()
    step "Removing the plugin and the command"
    remove_programs
    remove_profiles
    ((${#left[@]} == 0)) || die "Not removed, because it is installed for all users: ${left[*]}
To remove it, run: sudo ./install.sh --uninstall"
    [[ -n $found ]] || say "Neither the plugin nor the command is installed."
}

# The modules of tests/epan that show whether the plugin works on this machine.
readonly FIRST_PLUGIN_TESTS=" golden marks report secrets tshark "

# The arguments are options of the test harness.
run_quick_tests() {
    local options=(--release --target-dir target --config "$UNOPTIMIZED_TESTS" --test '*')
    export KRAFT_SWEEP=quick
    provide "${TO_BUILD[@]}" "${TO_TEST[@]}"
    build_tests "${options[@]}"
    run_tests "${options[@]}" -- "$@"
    say "Left out: ${1:+most tests in tshark, }the slow tests, most captures in the long sweeps, unit tests, doctests and overflow checks."
    say "To add them, run .ci/run test, which makes a second build."
    step "The tests passed in $(duration "$SECONDS")"
}

run_quickest_tests() {
    local skips=() file module
    for file in tests/epan/*.rs; do
        module=$(basename "$file" .rs)
        [[ $FIRST_PLUGIN_TESTS == *" $module "* ]] || skips+=("--skip=epan::$module::")
    done
    run_quick_tests "${skips[@]}"
}

# Each argument is a part of a test's name, or an option of the test harness, such as --nocapture.
# With KRAFT_SWEEP=all, the sweeps take all inputs, and the exhaustive tests run.
run_checked_tests() {
    local options=(--profile checked --target-dir target --config "$UNOPTIMIZED_TESTS") names=() skips=() argument name
    for argument; do
        [[ $argument == -* ]] || names+=("$argument")
    done
    provide "${TO_BUILD[@]}" "${TO_TEST[@]}" "${TO_MEASURE[@]}"
    build_tests "${options[@]}"

    if ((${#names[@]} == 0)); then
        skips=(--skip=browser::)
        [[ ${KRAFT_SWEEP:-} == all ]] || skips+=(--skip=exhaustive::)
    else
        # Cargo would pass if a name is misspelled.
        run_cargo "The tests cannot be listed" test "${options[@]}" --quiet -- --list | sed -n 's/: test$//p' >"$scratch/tests"
        for name in "${names[@]}"; do
            grep -qF -- "$name" "$scratch/tests" || die "No test has $name in its name."
        done
    fi
    run_tests "${options[@]}" -- --include-ignored "${skips[@]}" "$@"
    step "The tests passed in $(duration "$SECONDS")"
}

main() {
    case $* in
    '')
        choose_destination
        install_what_fits
        ;;
    --no-plugin)
        choose_destination
        install_command
        ;;
    --test) run_quickest_tests ;;
    '--test --long') run_quick_tests ;;
    '--test --checked' | '--test --checked '*) run_checked_tests "${@:3}" ;;
    --package) packaging/package ;;
    --uninstall) uninstall ;;
    --help | -h) usage ;;
    *) usage >&2 && die "unknown arguments: $*" ;;
    esac
}

main "$@"
