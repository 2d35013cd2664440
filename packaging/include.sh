# Describes a folder with the headers of one version of Wireshark. The build scripts source this file, also on a Mac.
# shellcheck shell=sh

# The minor version, such as 4.4. Fails if the folder has no headers.
minor_of_headers() {
    if [ ! -f "$1/ws_version.h" ]; then
        echo "error: $1 has no ws_version.h. Name a folder that packaging/headers has made, or one like /usr/include/wireshark." >&2
        return 1
    fi
    sed -nE 's/^#define WIRESHARK_VERSION_(MAJOR|MINOR) +//p' "$1/ws_version.h" | paste -s -d . -
}

# The value of WIRESHARK_INCLUDE (see build.rs): the folder, and those of this machine's GLib.
include_path() {
    glib_flags=$(pkg-config --cflags-only-I glib-2.0) || return
    printf '%s%s\n' "$(cd "$1" && pwd)" "$(echo " $glib_flags" | sed 's/  *-I/:/g; s/ *$//')"
}
