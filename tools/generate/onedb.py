"""Generates the index of ``onedb``'s commands, from which it prints its help and loads one."""

import json
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path
from pkgutil import iter_modules

from oned.cli.command import summary
from oned.cli.server import onedb as package


def files() -> Iterator[tuple[Path, str]]:
    for module in iter_modules(package.__path__):
        import_module(f"{package.__name__}.{module.name}")
    index = {
        name: {"module": command.callback.__module__, "summary": summary(command)}
        for name, command in sorted(package.onedb.commands.created.items())
    }
    yield Path(package.__file__).with_name("commands.json"), json.dumps(index, indent=2) + "\n"
