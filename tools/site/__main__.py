"""Builds the manual as a site in build/site/html, and fails on a broken link or anchor."""

import argparse

from tools import commands, javascript
from tools.site import build


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--install",
        action="store_true",
        help="only install what the build needs",
    )
    arguments = parser.parse_args()
    build.GENERATOR.install()
    javascript.install()
    if not arguments.install:
        site = build.build_site(commands.ROOT).relative_to(commands.ROOT)
        commands.say(f"The site is built. Serve it: python3 -m http.server -b 127.0.0.1 -d {site}")


if __name__ == "__main__":
    main()
