"""Writes the generated files that are out of date."""

import argparse
from importlib import import_module

from tools import commands

GENERATORS = (
    "versions",
    "tables",
    "plugin",
    "onedb",
    "crds",
    "allowed",
    "docs",
    "parts",
)
"""In order of dependence. Each is imported only after the earlier ones have written their files."""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", help=f"of {', '.join(GENERATORS)}; all by default")
    parser.add_argument("--check", action="store_true", help="write nothing; fail if one differs")
    given = parser.parse_args()
    if unknown := set(given.names) - set(GENERATORS):
        parser.error(f"no such generator: {', '.join(sorted(unknown))}")
    stale = []
    for name in sorted(given.names or GENERATORS, key=GENERATORS.index):
        for path, text in import_module(f"tools.generate.{name}").files():
            if path.exists() and path.read_text() == text:
                continue
            shown = str(path.relative_to(commands.ROOT))
            if given.check:
                stale.append(shown)
            else:
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(text)
                commands.say(f"wrote {shown}")
    if stale:
        commands.fail(f"out of date: {', '.join(stale)}", next_command="make generate")


if __name__ == "__main__":
    main()
