"""Tests the installers of the archives as users get them: test_installers.py [ZIP TSHARK]

Without arguments, it tests the one for Linux and macOS, as a normal user. .ci/matrix also runs that with a real tshark, and as root.
With them, it tests the one in the ZIP for Windows.
install.ps1 runs in PowerShell for Linux, and a script takes the place of tshark, except in one test: it uses
TSHARK, which is the one for Windows, under wine. PowerShell for Linux has no registry, so a file takes the place of the user's PATH.
"""
import fcntl
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ZIP, TSHARK = [Path(path).resolve() for path in sys.argv[1:]] or (None, None)
ROOT = Path(__file__).parent.parent

# Like tshark, it lists the plugin if it is there, and goes on if it cannot load it.
FAKE = """#!/bin/sh
case $* in
--version) echo "TShark (Wireshark) $VERSION.7 (v$VERSION.7)." ;;
'-G folders') printf 'Temp:\\t/tmp\\nPersonal configuration:\\t%s\\nPersonal Plugins:    \\t%s\\n' "$DATA" "$DATA/plugins/${FOLDER:-$VERSION}" ;;
'-G plugins')
    for plugin in "$DATA/plugins/${FOLDER:-$VERSION}/epan/kraft."*; do
        [ -n "$BROKEN" ] && echo "cannot load $plugin" >&2 || printf '%s \\t0.1.0\\tdissector\\t%s\\n' "${plugin##*/}" "${OTHER_COPY:-$plugin}"
    done ;;
esac
"""

# Paths of Windows become those that PowerShell for Linux can use.
REAL = f"""#!/bin/sh
wine {shlex.quote(str(TSHARK))} "$@" | tr -d '\\r' | sed 's/[A-Z]:\\\\/\\//g; s/\\\\/\\//g'
"""

# Runs install.ps1. Functions hide the commands of the same name.
WITH_REGISTRY = r"""
function Get-Item($key) {
    if ($key -ne 'HKCU:\Environment') { throw $key }
    New-Object psobject | Add-Member -PassThru ScriptMethod GetValue {
        if ("$args" -ne 'Path  DoNotExpandEnvironmentNames') { throw "$args" }
        [IO.File]::ReadAllText($env:USER_PATH)
    }
}
function Set-ItemProperty($key, $Name, $Value, $Type) {
    if ("$key $Name $Type" -ne 'HKCU:\Environment Path ExpandString') { throw "$key $Name $Type" }
    [IO.File]::WriteAllText($env:USER_PATH, $Value)
}
$global:LASTEXITCODE = 0
try { ./install.ps1 @args } catch { Write-Host $_; exit 1 }
exit $LASTEXITCODE
"""


class Installer:
    """The tests that all installers pass."""

    def setUp(self):
        home = tempfile.TemporaryDirectory(prefix="Jörg Müller's (1) ")
        self.addCleanup(home.cleanup)
        self.home = Path(home.name)
        shutil.unpack_archive(self.archive(), self.home)
        self.unpacked = self.home / f"wireshark-kraft-{self.system}"
        self.later = self.unpacked / "plugins/9.8" / self.name
        self.later.parent.mkdir()
        self.later.write_text("a plugin for a later Wireshark")
        self.data = self.home / "Anwendungs daten/Wireshark"
        self.plugin = self.data / "plugins/4.4/epan" / self.name
        self.profile = self.data / "profiles/KRaft"
        self.user = self.home / "user"
        self.kraftshark = self.user / self.kraftshark_path
        self.program = self.home / "Program Files" / self.tshark
        self.program.parent.mkdir()
        self.put_tshark(FAKE)

    def put_tshark(self, script):
        self.program.write_text(script)
        self.program.chmod(0o755)

    def install(self, *arguments, fails=False, **environment):
        """Runs the installer, and returns its output."""
        paths = {"PATH": f"{self.program.parent}:{os.environ['PATH']}", "DATA": str(self.data), "VERSION": "4.4", **self.environment}
        result = subprocess.run([*self.command, *arguments], cwd=self.unpacked, env={**os.environ, **paths, **environment},
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.assertEqual(result.returncode != 0, fails, result.stdout)
        return result.stdout

    def files(self):
        return [path for path in self.data.rglob("*") if path.is_file()]

    def test_installs_and_removes(self):
        self.assertIn(f"Installed for Wireshark 4.4: {self.plugin}", self.install())
        self.assertEqual(self.plugin.read_bytes(), (self.unpacked / "plugins/4.4" / self.name).read_bytes())
        self.assertTrue((self.profile / "preferences").exists())
        self.install()
        (self.profile / "recent").write_text("changed by Wireshark")
        self.install(self.uninstall)
        self.assertEqual(self.files(), [])
        self.assertIn("not installed", self.install(self.uninstall))

    def test_installs_and_removes_the_command(self):
        self.assertIn(f"Installed the command: {self.kraftshark}", self.install())
        self.assertEqual(self.kraftshark.read_bytes(), (self.unpacked / self.kraftshark.name).read_bytes())
        self.assertIn("--controller-port", (self.user / self.completion_path).read_text())
        self.install(self.uninstall)
        self.assertEqual([path for path in self.user.rglob("*") if path.is_file()], [])

    def test_installs_the_command_without_a_plugin_for_this_wireshark(self):
        self.install(fails=True, VERSION="4.2")
        self.assertTrue(self.kraftshark.exists())

    def test_installs_and_removes_the_plugins_for_all_versions(self):
        self.install()
        self.assertEqual((self.data / "plugins/9.8/epan" / self.name).read_text(), self.later.read_text())
        self.install(self.uninstall, VERSION="4.6")
        self.assertEqual(self.files(), [])

    def test_rejects_another_version(self):
        self.assertIn("This is Wireshark 4.2, but there is only a plugin for Wireshark 4.4", self.install(fails=True, VERSION="4.2"))
        self.assertEqual(self.files(), [])

    def test_removes_a_plugin_that_wireshark_does_not_load(self):
        output = self.install(fails=True, BROKEN="yes")
        self.assertIn("cannot load", output)
        self.assertIn("Wireshark does not load the plugin", output)
        self.assertEqual(self.files(), [])

    def test_keeps_the_old_plugin_if_wireshark_does_not_load_the_new_one(self):
        self.install()
        self.plugin.write_text("old")
        self.install(fails=True, BROKEN="yes")
        self.assertEqual([path.read_text() for path in self.plugin.parent.iterdir()], ["old"])

    def test_keeps_a_profile_that_its_user_changed(self):
        self.install()
        (self.profile / "preferences").write_text("mine")
        self.assertIn("already exists", self.install())
        self.assertIn("Kept the profile", self.install(self.uninstall))
        self.assertEqual((self.profile / "preferences").read_text(), "mine")

    def test_keeps_a_profile_with_hidden_files_of_its_user(self):
        self.install()
        for hidden in self.profile / ".notes", self.profile / ".git/HEAD":
            hidden.parent.mkdir(exist_ok=True)
            hidden.write_text("mine")
            self.assertIn("Kept the profile", self.install(self.uninstall))
            self.assertEqual(hidden.read_text(), "mine")
            hidden.unlink()


class Windows(Installer, unittest.TestCase):
    system = "windows"
    name, tshark, uninstall = "kraft.dll", "tshark.exe", "-Uninstall"
    command = "pwsh", "-NoProfile", "-File", "../with-registry.ps1"
    kraftshark_path = "Programs/kraftshark/kraftshark.exe"
    completion_path = "Programs/kraftshark/_kraftshark.ps1"

    def setUp(self):
        super().setUp()
        (self.home / "with-registry.ps1").write_text(WITH_REGISTRY)
        self.path = self.home / "path"
        self.path.write_text("")
        self.environment = {"LOCALAPPDATA": str(self.user), "USER_PATH": str(self.path)}

    def archive(self):
        return ZIP

    def test_says_that_there_is_no_wireshark(self):
        self.program.unlink()
        self.assertIn("Wireshark was not found", self.install(fails=True))
        self.assertTrue(self.kraftshark.exists())

    def test_adds_the_command_to_the_path_once_and_changes_nothing_else(self):
        for before in "", r"%USERPROFILE%\bin", r"C:\a b;%TOOLS%;":
            self.path.write_text(before)
            self.install()
            self.assertNotIn("PATH", self.install())
            self.assertEqual(self.path.read_text(), f"{before}{before and ';'}{self.kraftshark.parent}")
            self.install(self.uninstall)
            self.assertEqual(self.path.read_text(), before)

    def test_installs_a_command_that_runs_alone(self):
        self.install()
        command = ["wine", self.kraftshark, self.unpacked / "example.pcap"]
        self.assertIn("Two brokers have node.id 1", subprocess.run(command, capture_output=True, text=True).stdout)

    def test_uses_the_named_wireshark(self):
        self.assertIn("Installed for", self.install("-Wireshark", str(self.program.parent), PATH=os.environ["PATH"]))
        self.assertIn("There is no tshark.exe in", self.install("-Wireshark", str(self.data), fails=True))

    def test_says_that_the_plugin_is_in_use(self):
        self.install()
        self.plugin.write_text("in use")
        with self.plugin.open() as file:
            fcntl.flock(file, fcntl.LOCK_SH)  # PowerShell for Linux respects it as Windows does a plugin in use
            for arguments in [], [self.uninstall]:
                self.assertIn("Close Wireshark, then try again", self.install(*arguments, fails=True))
                self.assertEqual(self.plugin.read_text(), "in use")

    def test_installs_for_the_real_tshark(self):
        self.put_tshark(REAL)
        self.data.mkdir(parents=True)
        self.assertIn("Installed for Wireshark 4.4", self.install(WIRESHARK_APPDATA=str(self.data)))
        command = [self.program, "-q", "-r", self.unpacked / "example.pcap", "-z", "kraft,report"]
        report = subprocess.run(command, env={**os.environ, "WIRESHARK_APPDATA": str(self.data)}, capture_output=True, text=True).stdout
        self.assertIn("Two brokers have node.id 1", report)


class Unix(Installer):
    name, tshark, uninstall = "kraft.so", "tshark", "--uninstall"
    command = "sh", "install.sh"
    kraftshark_path = ".local/bin/kraftshark"
    completion_path = ".local/share/zsh/site-functions/_kraftshark"

    def setUp(self):
        super().setUp()
        self.environment = {"HOME": str(self.user)}
        self.put_program("id", "echo 1000")

    def put_program(self, name, script):
        program = self.program.with_name(name)
        program.write_text(f"#!/bin/sh\n{script}\n")
        program.chmod(0o755)

    def archive(self):
        """Texts take the place of the plugin and the command."""
        folder = self.home / "plugins/4.4"
        folder.mkdir(parents=True)
        (folder / self.name).write_text("a plugin")
        program = self.home / "kraftshark"
        program.write_text('#!/bin/sh\ntest -z "$OTHER_PROCESSOR"\n')
        file = self.home / self.archive_name
        subprocess.run([ROOT / "packaging/pack", self.system, folder.parent, program, file], check=True)
        return file

    def test_says_if_the_command_is_not_in_the_path(self):
        self.assertIn("not in PATH", self.install())
        self.assertNotIn("not in PATH", self.install(PATH=f"{self.kraftshark.parent}:{self.program.parent}:{os.environ['PATH']}"))

    def test_does_not_write_through_a_link_with_its_temporary_name(self):
        target = self.home / "notes"
        target.write_text("mine")
        self.plugin.parent.mkdir(parents=True)
        self.plugin.with_name("kraft.so.new").symlink_to(target)
        self.install()
        self.assertEqual((target.read_text(), self.plugin.read_text()), ("mine", "a plugin"))

    def test_keeps_the_old_command_if_the_new_one_does_not_run(self):
        self.install()
        self.kraftshark.write_text("old")
        self.assertIn("does not run here", self.install(fails=True, OTHER_PROCESSOR="yes"))
        self.assertEqual([path.read_text() for path in self.kraftshark.parent.iterdir()], ["old"])

    def test_names_a_copy_that_hides_the_new_one(self):
        self.assertIn("another copy of the plugin, /global/kraft.so", self.install(fails=True, OTHER_COPY="/global/kraft.so"))
        self.assertEqual(self.files(), [])

    def test_names_a_file_that_is_missing_from_the_archive(self):
        (self.unpacked / "kraftshark").unlink()
        self.assertIn("kraftshark is missing", self.install(fails=True))
        self.assertFalse(self.user.exists())

    def test_names_a_plugin_that_is_missing_from_the_archive(self):
        (self.unpacked / "plugins/4.4/kraft.so").unlink()
        self.assertIn("plugins/4.4/kraft.so is missing", self.install(fails=True))

    def test_changes_nothing_without_the_rest_of_the_archive(self):
        self.install()
        (self.home / "install.sh").symlink_to(self.unpacked / "install.sh")
        self.unpacked = self.home
        for arguments in [], [self.uninstall]:
            self.assertIn("run the install.sh in its folder", self.install(*arguments, fails=True))
            self.assertTrue(self.kraftshark.exists())

    def test_leaves_a_folder_with_the_name_of_the_command_alone(self):
        self.kraftshark.mkdir(parents=True)
        (self.kraftshark / "notes").write_text("mine")
        self.assertIn("is a folder", self.install(fails=True))
        self.install(self.uninstall)
        self.assertEqual(os.listdir(self.kraftshark), ["notes"])

    def test_installs_the_whole_profile_after_a_failed_attempt(self):
        self.put_program("mv", f'case $* in */io_graphs) exit 1 ;; esac; exec {shutil.which("mv")} "$@"')
        self.assertIn("io_graphs cannot be written", self.install(fails=True))
        self.program.with_name("mv").unlink()
        self.install()
        self.assertCountEqual(os.listdir(self.profile), os.listdir(self.unpacked / "profiles/KRaft"))

    def test_leaves_no_partial_profile_if_it_is_interrupted(self):
        self.put_program("mv", f'case $* in */io_graphs) kill $PPID ;; esac; exec {shutil.which("mv")} "$@"')
        self.install(fails=True)
        self.assertFalse(self.profile.exists())

    def test_leaves_no_partial_file_if_the_disk_is_full(self):
        self.put_program("cat", "echo 'cat: No space left on device' >&2; exit 1")
        self.assertIn("Check the free space", self.install(fails=True))
        self.assertEqual(list(self.kraftshark.parent.iterdir()), [])

    def test_keeps_a_changed_profile_if_a_tool_is_missing(self):
        self.install()
        (self.profile / "preferences").write_text("mine")
        kept = f"Kept the profile KRaft, because it differs from the one in this archive, or cannot be compared with it: {self.profile}"
        # With any tool that a comparison might use, two empty outputs must not count as equal.
        for tool in "grep", "cksum", "cmp", "cat":
            self.put_program(tool, "exit 127")
            self.assertIn(kept, self.install(self.uninstall))
            self.assertEqual((self.profile / "preferences").read_text(), "mine")
            self.program.with_name(tool).unlink()

    def test_respects_the_umask_of_a_user(self):
        self.addCleanup(os.umask, os.umask(0o077))
        self.install()
        self.assertEqual((self.user / ".local").stat().st_mode & 0o777, 0o700)

    def test_works_if_cdpath_is_exported(self):
        self.assertIn("Also installed for Wireshark 9.8", self.install(CDPATH="."))

    def test_stops_if_tshark_does_not_run(self):
        self.put_program("tshark", "exit 1")
        self.assertIn("does not tell its version", self.install(fails=True))


class Linux(Unix, unittest.TestCase):
    system, archive_name = "linux", "linux.tar.gz"

    def test_leaves_the_plugin_of_a_package_alone(self):
        self.install()
        self.plugin.write_text("packaged")
        self.put_program("dpkg-query", 'echo "wireshark-kraft-4.4: $2"')
        for arguments in [], [self.uninstall]:
            self.assertIn("apt purge wireshark-kraft-4.4", self.install(*arguments, fails=True))
            self.assertEqual(self.plugin.read_text(), "packaged")


class MacOS(Unix, unittest.TestCase):
    system, archive_name = "macos", "macos.zip"

    def test_names_the_folders_of_other_versions_as_the_app_does(self):
        self.install(FOLDER="4-4")
        self.assertEqual(sorted(os.listdir(self.data / "plugins")), ["4-4", "9-8"])


unittest.main(argv=sys.argv[:1], defaultTest=["Windows"] if ZIP else ["Linux", "MacOS"])
