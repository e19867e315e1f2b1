"""``onedb``: each module here adds its commands to ``group.onedb``, and is discovered."""

from importlib import import_module
from pkgutil import iter_modules

from oned.cli.command import run
from oned.cli.server.onedb.group import onedb

__all__ = ["main", "onedb"]

for _module in iter_modules(__path__):
    import_module(f"{__name__}.{_module.name}")


def main() -> None:
    """Run ``onedb``."""
    run(onedb, "onedb")
