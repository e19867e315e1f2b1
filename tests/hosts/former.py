"""The Debian package of the former release, built once from its commit by its own builder."""

import os
import shutil
import sys
import tempfile
from pathlib import Path

from lab import history
from lab.goprograms import NotBuilt
from tests.hosts import debian
from tools import commands

RELEASE = history.LAST_RELEASE
_PLACE = debian.CACHE / f"onezone-{history.RELEASES[RELEASE]}.deb"


def package() -> Path:
    """Return the package.

    Raises:
        NotBuilt: it is not there yet.
    """
    if not _PLACE.exists():
        raise NotBuilt(f"the package of {RELEASE} is not built yet: make prepare")
    return _PLACE


def main() -> None:
    if _PLACE.exists():
        return
    commands.say(f"building the package of {RELEASE}, once")
    _PLACE.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=_PLACE.parent) as checkout:
        history.extract(history.RELEASES[RELEASE], Path(checkout))
        builder = (sys.executable, "-m", "tools.artifacts.packages", "--only", "deb")
        own = os.environ | {"PYTHONPATH": f"{checkout}/oned/src"}
        commands.run("env", "-C", checkout, *builder, env=own, quiet=True)
        (built,) = Path(checkout, "dist").glob("*.deb")
        shutil.move(built, _PLACE)


if __name__ == "__main__":
    main()
