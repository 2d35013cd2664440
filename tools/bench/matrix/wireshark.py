"""Starts tshark and sharkd with one build of the plugin or with none, whatever is installed."""

import os
import re
import shutil
from pathlib import Path

from .system import Failed, installed, output_of

NOBODY = 65534


class Wireshark:
    """Each plugin gets its own home folder, so the preferences and other plugins of the user have no effect."""

    def __init__(self, scratch: Path) -> None:
        self.scratch = scratch
        self.prefixes: dict[Path | None, list[str]] = {}

    def prefix(self, plugin: Path | None) -> list[str]:
        """The words that precede the program in a command line."""
        if plugin not in self.prefixes:
            prefix = prefix_for(self.make_home(plugin))
            is_loaded = "kraft.so" in output_of(*prefix, installed("tshark"), "-G", "plugins")
            if is_loaded != (plugin is not None):
                raise Failed(f"tshark does not load {plugin}" if plugin else "the installed plugin cannot be hidden")
            self.prefixes[plugin] = prefix
        return self.prefixes[plugin]

    def make_home(self, plugin: Path | None) -> Path:
        home = self.scratch / f"home-{len(self.prefixes)}"
        shutil.rmtree(home, ignore_errors=True)
        folder = home / ".local/lib/wireshark/plugins" / minor_version() / "epan"
        folder.mkdir(parents=True)
        if plugin:
            shutil.copyfile(plugin, folder / "kraft.so")
        return home


def minor_version() -> str:
    return str(re.findall(r"\d+\.\d+", output_of("tshark", "--version"))[0])


def prefix_for(home: Path) -> list[str]:
    words = ["env", f"HOME={home}", f"XDG_CONFIG_HOME={home}/.config", f"WIRESHARK_PLUGIN_DIR={home}/none"]
    if os.geteuid() != 0:
        return words
    # For root, Wireshark ignores both the personal plugins and WIRESHARK_PLUGIN_DIR.
    return [installed("setpriv"), f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups", *words]
