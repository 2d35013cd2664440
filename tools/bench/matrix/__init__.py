"""The benchmark of all features. `rows` says what is measured, `loads` on which input, and `running` how."""

from pathlib import Path

PACKAGE = Path(__file__).resolve().parent
ROOT = PACKAGE.parents[2]
SCHEMAS = PACKAGE.parent / "schemas"
