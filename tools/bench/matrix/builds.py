"""Finds the programs of this project."""

from dataclasses import dataclass
from pathlib import Path

from . import ROOT
from .system import Missing, installed, output_of

BUILD_COMMAND = "cargo build --release --features bench-library --lib --bins --example library"


@dataclass(frozen=True)
class Build:
    """A part that is not named is the installed one. The library cannot be installed, so it is in target/release."""

    named_kraftshark: Path | None = None
    named_library: Path | None = None
    named_plugin: Path | None = None

    @staticmethod
    def in_folder(folder: Path) -> "Build":
        """The files are arranged as in target/release, or are all in the folder itself."""
        library = folder / "library" if (folder / "library").exists() else folder / "examples/library"
        return Build(folder / "kraftshark", library, folder / "libkraft.so")

    def kraftshark(self) -> Path:
        return existing(self.named_kraftshark or Path(installed("kraftshark")))

    def library(self) -> Path:
        return existing(self.named_library or ROOT / "target/release/examples/library")

    def plugin(self) -> Path:
        return existing(self.named_plugin or installed_plugin())


def existing(path: Path) -> Path:
    if not path.is_file():
        raise Missing(f"{path} does not exist")
    return path


def installed_plugin() -> Path:
    for line in output_of("tshark", "-G", "plugins").splitlines():
        if line.startswith("kraft.so"):
            return Path(line.split("\t")[-1])
    raise Missing("the plugin is not installed")
