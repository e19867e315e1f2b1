"""The API clients, one module or folder each.

Each declares a ``PROGRAM``. In a folder, ``commands`` adds the commands that are more than one API
call. They are kept apart because programs read each other's declarations to look up names.
"""

from __future__ import annotations

import importlib
import sys
from pathlib import PurePath
from pkgutil import iter_modules

import click

from oned.cli import startup
from oned.cli.command import run
from oned.cli.toolkit.builder import build


def main() -> None:
    """Run the program whose name this process was started by."""
    name = PurePath(sys.argv[0]).name
    with startup.fast_imports():
        program = load(name)
    run(program, name)


def names() -> list[str]:
    """Return the names of all programs."""
    return [module.name for module in iter_modules(__path__)]


def load(name: str) -> click.Command:
    """Return the program called ``name``."""
    module = importlib.import_module(f"{__name__}.{name}")
    if not hasattr(module, "__path__"):
        return build(module.PROGRAM)
    found: click.Command = getattr(importlib.import_module(f"{module.__name__}.commands"), name)
    return found
