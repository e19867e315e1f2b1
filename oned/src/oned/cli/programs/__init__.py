"""The API clients, such as ``onevm``: one module or folder each.

Each declares a ``PROGRAM``: its table columns, the sections of ``show``, and the commands that map
to one API method (see ``oned.cli.declare``). In a folder, ``commands`` adds the commands that need
code of their own. The two are kept apart because programs import each other's declarations to look
up names. Begin with ``onesecgroup``, which is only a declaration, and then ``onegroup``.
"""

import importlib
import os
import sys
lazy from pkgutil import iter_modules

lazy import click

from oned.cli import startup
lazy from oned.cli.command import run
lazy from oned.cli.toolkit.builder import build


def main() -> None:
    """Run the program that ``sys.argv[0]`` names, and exit."""
    name = os.path.basename(sys.argv[0])  # noqa: PTH119 - pathlib is not loaded yet
    with startup.fast_imports():
        startup.import_lazily(*startup.CLICK)
        if "--help" not in sys.argv:
            startup.import_lazily("http.client", "email.feedparser", "xmlrpc.client")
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
    program: click.Command = getattr(importlib.import_module(f"{module.__name__}.commands"), name)
    return program
