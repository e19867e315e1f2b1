#!/usr/bin/env python3
"""Writes docs/reference from the programs, their settings and the CRDs: tools/reference [--check].

`PAGES` in tools/pages.py lists the pages and their builders.
"""

from __future__ import annotations

import argparse

import commands
import pages

REFERENCE = commands.ROOT / "docs" / "reference"


def main() -> None:
    """Write, or compare."""
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    parser.add_argument(
        "--check", action="store_true", help="change nothing, fail when a page differs"
    )
    check = parser.parse_args().check
    for name, build in pages.PAGES.items():
        path, text = REFERENCE / name, pages.HEAD + build()
        if path.exists() and path.read_text() == text:
            continue
        if check:
            commands.fail(f"docs/reference/{name} is out of date", next_command="make docs")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        commands.say(f"wrote docs/reference/{name}")


if __name__ == "__main__":
    main()
