"""Freezes the named releases, or all that have no frozen data yet."""

import argparse

from lab import history, isolation
from tools import commands
from tools.releases.frozen import freezing, zones


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("releases", nargs="*", choices=history.RELEASES)
    missing = [it for it in history.RELEASES if not (zones.FROZEN / it).exists()]
    releases = parser.parse_args().releases or missing
    if not isolation.leave_network():
        parser.error("this needs root and 'ip', for a network namespace and the host lab")
    for release in releases:
        freezing.freeze(release)
        commands.say(f"wrote {(zones.FROZEN / release).relative_to(commands.ROOT)}")


main()
