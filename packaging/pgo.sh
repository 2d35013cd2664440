# Profile-guided optimization of the release files for x86-64 Linux. Scripts source this file after tools/common.sh.
#
# No two trainings give the same profile, because hash tables have random seeds. So a profile is an input of the build, and is
# published with the release. It only fits the sources and the compiler with which it was made.
# shellcheck shell=bash disable=SC2154 # tools/common.sh sets the variables

# The compiler optimizes code for size if the training does not run it. So this has codecs, TLS and common faults, too.
readonly TRAINING=(captures/healthy/*.pcap captures/faults/{clients,slow}-*.pcap captures/versions/codecs-*.pcap captures/tls/*.pcapng)

# Runs kraftshark. The status 3 only says that some traffic could not be read.
train_command() {
    local capture action
    for capture in "${TRAINING[@]}"; do
        for action in report --json --no-verify records messages baseline; do
            "$1" "$action" "$capture" >/dev/null 2>"$scratch/output" || (($? == 3)) || die "$(<"$scratch/output")"
        done
    done
}

# Prints the packet list, loads each capture as Wireshark does, and builds some trees.
train_plugin() {
    local capture options tshark=(env HOME="$scratch/home" WIRESHARK_PLUGIN_DIR="$scratch/none" tshark)
    # As root, Wireshark ignores personal plugins.
    ((EUID != 0)) || tshark=(setpriv --reuid=65534 --regid=65534 --clear-groups "${tshark[@]}")
    install -D "$1" "$scratch/home/.local/lib/wireshark/plugins/$(minor_of "$(version_of tshark)")/epan/kraft.so"
    for capture in "${TRAINING[@]}"; do
        install -m 644 "$capture" "$scratch/capture"
        for options in '-n' '-n -2 -q -z kraft,report' '-n -Y kraft.error' '-n -O kraft -c 100'; do
            # shellcheck disable=SC2086 # the options are separate words
            "${tshark[@]}" -r "$scratch/capture" $options >/dev/null 2>"$scratch/output" || die "$(<"$scratch/output")"
        done
    done
}

# Writes a profile: `train PROFILE RESULTS FUNCTION [ARGUMENT]...`, where the function builds the programs in the folder RESULTS.
train() {
    local profile=$1 results=$2 merger
    local -x LLVM_PROFILE_FILE=$scratch/counts/%m.profraw
    shift 2
    # It must be from the LLVM version of rustc, which is newer than those of Debian's releases.
    merger=$(rust_sysroot)/lib/rustlib/$(rustc_property host)/bin/llvm-profdata
    [[ -x $merger ]] || die "Training a profile needs llvm-profdata. Run: rustup component add llvm-tools"
    profile_flag=-Cprofile-generate "$@"

    step "Training the profile (this takes a few minutes)"
    rm -rf "$scratch/counts" # of build scripts
    chmod 711 "$scratch"
    install -d -m 1777 "$scratch/counts"
    train_command "$results/kraftshark"
    [[ $* == *--no-default-features* ]] || train_plugin "$results/libkraft.so"
    "$merger" merge --output "$profile" "$scratch"/counts/*.profraw
}
