"""Runs Zensical on a copy of the manual."""

import json
import shutil
import subprocess
from pathlib import Path

from lab.venvs import LockedVenv
from tools import commands
from tools.site import navigation, search, sources

GENERATOR = LockedVenv("zensical", "site.txt")
_HERE = Path(__file__).parent
_ASSETS = (_HERE / "site.css", commands.ROOT / "oned/src/oned/console/static/logo.svg")


def build_site(root: Path, folder: Path | None = None) -> Path:
    """Build the site of the repository at ``root``, and return the folder with its HTML.

    The site replaces ``folder``, by default build/site in the repository.
    Exits with the causes if a link or anchor is broken, or the navigation misses a page.
    """
    folder = folder or root / "build/site"
    shutil.rmtree(folder, ignore_errors=True)
    menu = navigation.read_navigation(root)
    sources.copy_manual(root, folder / "source")
    for asset in _ASSETS:
        shutil.copy(asset, folder / "source")
    config = folder / "zensical.yml"
    config.write_text(f"{(_HERE / config.name).read_text()}nav: {json.dumps(menu)}\n")
    # With -m, Python finds tools.site.commonmark in the working directory.
    command = (GENERATOR.bin / "python", "-m", "zensical", "build", "--strict", "-f", config)
    result = subprocess.run(command, cwd=commands.ROOT, check=False, capture_output=True, text=True)
    if result.returncode:
        # After its warnings, Zensical aborts with a traceback that adds nothing.
        warnings = result.stderr.partition("Traceback")[0] if "--strict" in result.stderr else ""
        commands.fail(f"Zensical failed\n{warnings or result.stderr}")
    search.replace_ranking(folder / "source", folder / "html")
    return folder / "html"
