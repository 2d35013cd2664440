#!/bin/sh
# Installs the Kafka plugin for Wireshark and the command kraftshark on Linux or macOS, or removes them.
set -eu
unset CDPATH # it makes cd print the folder
cd "$(dirname "$0")"
users_path=$PATH
PATH=$PATH:/Applications/Wireshark.app/Contents/MacOS
trap 'exit 1' HUP INT TERM # otherwise, dash skips the trap on EXIT after a signal

usage() {
    cat <<'END'
Usage: sh install.sh [--uninstall]

Installs the command kraftshark, the plugin and its Wireshark profile for your user, or removes them.
As root on Linux, it does that for all users, because Wireshark ignores personal plugins when root runs it.
END
}

stop() {
    printf '\nerror: %s\n' "$1" >&2
    exit 1
}

# Copies only the content: macOS marks downloaded files, and refuses to run or load them. A running program keeps the old file.
copy() {
    [ -r "$1" ] || stop "$1 is missing or cannot be read. Unpack the whole archive again, then try again."
    # The temporary name may be a link to another file, which must not be overwritten.
    if ! { mkdir -p "${2%/*}" && rm -f "$2.new" && cat "$1" >"$2.new" && mv -f "$2.new" "$2"; }; then
        rm -f "$2.new" 2>/dev/null || true
        stop "$2 cannot be written, for the reason above. Check the free space and the permissions of its folder, then try again."
    fi
}

# Removes a file of ours. A folder with its name is the user's.
remove() {
    [ -f "$1" ] || return 0
    rm "$1"
    echo "Removed $1"
}

# --- Command ---------------------------------------------------------------------------------------------------------

install_command() {
    [ ! -d "$command" ] || stop "$command is a folder. Move it away, then try again."
    copy kraftshark "$command.untested"
    chmod 755 "$command.untested"
    if ! "$command.untested" --version >/dev/null; then
        rm "$command.untested"
        stop "kraftshark does not run here, for the reason above, so nothing was installed.
It needs the archive for $(uname -s -m), a system that README.txt names, and permission to run programs in ${command%/*}."
    fi
    mv -f "$command.untested" "$command"
    for name in $shared_files; do copy "$name" "$prefix/$name"; done
    echo "Installed the command: $command"
    case :$users_path: in
    *:"$prefix/bin":*) ;;
    *) echo "Its folder is not in PATH. Add this line to ~/.profile, or for zsh to ~/.zprofile: export PATH=\"$prefix/bin:\$PATH\"" ;;
    esac
}

uninstall_command() {
    remove "$command"
    for name in $shared_files; do remove "$prefix/$name"; done
}

# --- Plugin ----------------------------------------------------------------------------------------------------------

folder() { tshark -G folders 2>/dev/null | sed -n "s|/*\$||; s/^$whose $1:[[:space:]]*//p"; }

# Sets `version`, its `plugin_folder`, and the folder of the `profile`.
ask_tshark() {
    version=$(tshark --version 2>/dev/null | sed -nE '1s/^[^0-9]*([0-9]+\.[0-9]+)\..*/\1/p')
    plugin_folder=$(folder Plugins)
    configuration=$(folder configuration)
    if [ -z "$version" ] || [ -z "$plugin_folder" ] || [ -z "$configuration" ]; then
        stop "tshark does not tell its version and its folders. Check that this works: tshark -G folders"
    fi
    profile=$configuration/profiles/KRaft
}

# The path of the plugin for a version. In Wireshark.app, the folder of version 4.6 is called 4-6.
plugin_for() {
    case ${plugin_folder##*/} in
    *-*) printf '%s\n' "${plugin_folder%/*}/${1%.*}-${1#*.}/epan/kraft.so" ;;
    *) printf '%s\n' "${plugin_folder%/*}/$1/epan/kraft.so" ;;
    esac
}

# The files of a Debian package must be left to apt.
check_not_packaged() {
    package=$(dpkg-query --search "$1" 2>/dev/null | sed -n '1s/:.*//p')
    [ -z "$package" ] || stop "$1 belongs to the package $package. Remove that first: apt purge $package"
}

# The path of the plugin that tshark uses, if any. tshark also runs if it cannot load a plugin.
loaded_plugin() { tshark -G plugins | grep '^kraft\.so[[:space:]]' | cut -f 4; }

install_plugins() {
    versions=$(cd plugins && echo *)
    [ -d "plugins/$version" ] || stop "This is Wireshark $version, but there is only a plugin for Wireshark $versions.
Install one of these versions, or look for a newer release of the plugin."
    plugin=$(plugin_for "$version")
    check_not_packaged "$plugin"
    [ ! -e "$plugin" ] || copy "$plugin" "$plugin.previous"
    copy "plugins/$version/kraft.so" "$plugin"
    loaded=$(loaded_plugin)
    if [ "$loaded" != "$plugin" ]; then
        rm "$plugin"
        [ ! -e "$plugin.previous" ] || mv "$plugin.previous" "$plugin"
        [ -z "$loaded" ] || stop "Wireshark prefers another copy of the plugin, $loaded. Update or remove that copy.
If this script has installed it for all users, remove your own files with --uninstall. Then run the script with sudo to update that copy."
        stop "Wireshark does not load the plugin, so it was not installed. If Wireshark gives a reason, it is above."
    fi
    rm -f "$plugin.previous"
    echo "Installed for Wireshark $version: $plugin"

    # After an upgrade, Wireshark only looks in the folder of its new version.
    for other in $versions; do
        [ "$other" != "$version" ] || continue
        copy "plugins/$other/kraft.so" "$(plugin_for "$other")"
        echo "Also installed for Wireshark $other."
    done
}

# Each argument is a folder that has a subfolder for each version.
uninstall_plugins() {
    found=''
    for parent; do
        for plugin in "$parent"/*/epan/kraft.so; do
            [ -e "$plugin" ] || continue
            check_not_packaged "$plugin"
            remove "$plugin"
            rmdir "${plugin%/*}" "${plugin%/*/*}" 2>/dev/null || true # other plugins may remain
            found=yes
        done
    done
    [ -n "$found" ] || echo "The plugin is not installed $scope."
}

# --- Profile ---------------------------------------------------------------------------------------------------------

install_profile() {
    if [ -e "$profile" ] || [ -L "$profile" ]; then
        echo "The profile KRaft already exists and is not changed."
        return
    fi
    trap 'rm -rf "$profile"' EXIT # the next run must not take a part of the profile for the user's own
    for file in profiles/KRaft/*; do copy "$file" "$profile/${file##*/}"; done
    trap - EXIT
    echo "Installed the profile KRaft. To use it: Edit > Configuration Profiles."
}

# Whether each file of a profile has the same text as ours. Wireshark itself changes `recent`, so that name is skipped.
# Anything else that cannot be compared, such as a folder, counts as a change. A minimal container has neither diff nor cmp.
is_profile_unchanged() {
    for file in "$1"/* "$1"/.*; do
        name=${file##*/}
        # The name `.*` is skipped, too: a shell leaves that pattern as it is if nothing matches.
        case $name in . | .. | '.*' | recent) continue ;; esac
        ours=$(cat "profiles/KRaft/$name" 2>/dev/null) || return
        theirs=$(cat "$file") || return
        [ "$theirs" = "$ours" ] || return
    done
}

uninstall_profile() {
    [ -e "$1" ] || return 0
    if is_profile_unchanged "$1"; then
        rm -r "$1"
        echo "Removed $1"
    else
        echo "Kept the profile KRaft, because it differs from the one in this archive, or cannot be compared with it: $1"
    fi
}

# --- Main ------------------------------------------------------------------------------------------------------------

# Uninstalling needs the archive, too: it has the names of the files, and the original profile.
check_archive() {
    [ -d profiles/KRaft ] || stop "The rest of the archive is not in $PWD. Unpack the whole archive, and run the install.sh in its folder."
}

install_all() {
    check_archive
    # The new command would hide that of a package.
    [ "$whose" != Global ] || check_not_packaged /usr/bin/kraftshark
    # The command comes first, because it needs no Wireshark.
    install_command
    command -v tshark >/dev/null ||
        stop "Wireshark's tshark was not found. Only the plugin needs it. Install it (on Linux, the package tshark or wireshark-cli), then try again."
    ask_tshark
    install_plugins
    install_profile
    printf '\nStart Wireshark again, open a capture, and choose Kafka > Diagnosis\n'
    printf 'Or run: tshark -q -r "%s" -z kraft,report\n' "$PWD/example.pcap"
}

# If Wireshark was removed first, this looks in its usual folders.
uninstall_all() {
    check_archive
    uninstall_command
    if command -v tshark >/dev/null; then
        ask_tshark
        uninstall_plugins "${plugin_folder%/*}"
        uninstall_profile "$profile"
    elif [ "$whose" = Global ]; then
        uninstall_plugins /usr/lib*/wireshark/plugins /usr/lib/*/wireshark/plugins
        uninstall_profile /usr/share/wireshark/profiles/KRaft
    else
        uninstall_plugins "$HOME/.local/lib/wireshark/plugins"
        uninstall_profile "${XDG_CONFIG_HOME:-$HOME/.config}/wireshark/profiles/KRaft"
    fi
}

if [ "$(id -u)" != 0 ]; then
    whose=Personal
    scope='for your user'
    prefix=$HOME/.local
elif [ "$(uname -s)" = Linux ]; then
    whose=Global
    scope='for all users'
    prefix=/usr/local
    umask 022 # what is installed for all users must be readable for them
else
    stop "Run this without sudo: the global plugin folder is inside Wireshark.app, which is signed."
fi
command=$prefix/bin/kraftshark
# The manual page and the shell completions. They have the same paths here and below the prefix.
shared_files=$(echo share/*/*/*kraftshark*)

case $* in
'') install_all ;;
--uninstall) uninstall_all ;;
-h | --help) usage ;;
*) usage >&2 && exit 2 ;;
esac
