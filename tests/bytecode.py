"""Finds the modules that a program compiled because it had no valid bytecode for them."""

import re

IMPORT_SERVER = "from oned.cli import startup; startup.import_server()"
"""The Python code that imports what `oned serve` does."""


def compiled_sources(trace: str) -> list[str]:
    """Return the source files that were compiled, given the standard error of `python -v`."""
    loaded = re.findall(r"^# code object from '?(.+?)'?$", trace, re.MULTILINE)
    assert loaded, f"Python traced no import: {trace[-1000:]}"
    return [file for file in loaded if not file.endswith(".pyc")]
