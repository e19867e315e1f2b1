"""Lints and type-checks the scripts that unchecked.txt does not list."""

import argparse
import sys

from tools import commands, javascript


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--install", action="store_true", help="only install Biome and tsc")
    if parser.parse_args().install:
        javascript.install()
        return
    new = javascript.list_scripts(commands.ROOT) - javascript.UNCHECKED
    commands.say(f"new scripts to check with biome and tsc: {len(new)}")
    if new:
        javascript.install()
    if failures := javascript.check(commands.ROOT):
        sys.exit("\n".join(f"{tool} failed:\n{output}" for tool, output in failures.items()))


if __name__ == "__main__":
    main()
