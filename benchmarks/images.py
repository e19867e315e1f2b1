"""Compares how soon the server's image starts with that of an earlier release. It needs Docker.

Each is built from its own Dockerfile. The base loses its bytecode first, because the default base
has none either. The containers are read-only, as in a pod, and listen only on loopback.
"""

import argparse
import shutil
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from datetime import datetime
from pathlib import Path
from statistics import median

from benchmarks import machine
from benchmarks.tables import Table
from lab import history
from lab.processes import BenchmarkError, free_ports, wait_until
from tools import commands
from tools.artifacts import images, wheels

PAIRS = 11

_BASE = """
FROM {base}
RUN find "$(python3 -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')" -name '*.pyc' -delete
"""  # noqa: E501
_SERVE = """
echo oneadmin:benchmark > /tmp/one_auth
echo 'LISTEN_ADDRESS=127.0.0.1 PORT={} ADMIN=[LISTEN_ADDRESS=127.0.0.1, PORT={}]' > /tmp/oned.conf
ONE_AUTH=/tmp/one_auth exec oned serve -c /tmp/oned.conf
"""
_RUN = ("docker", "run", "--read-only", "--tmpfs=/tmp", "--tmpfs=/var/lib/one:uid=10001")


@contextmanager
def _built(name: str, context: Path, *options: str) -> Iterator[str]:
    """Build an image that exists until the block ends, and yield its name."""
    name = f"{images.REPOSITORY}/benchmark:{name}"
    commands.run("docker", "build", "--quiet", "-t", name, *options, context, quiet=True)
    try:
        yield name
    finally:
        commands.run("docker", "rmi", name, quiet=True)


def _prepare_context(commit: str, folder: Path, python: str) -> None:
    """Put a commit's files into a folder, with the packages that its Dockerfile installs."""
    history.extract(commit, folder)
    locks = [folder / "requirements" / name for name in ("build.txt", "oned.txt")]
    wheels.collect(python, locks, folder / "build/wheels")
    if images.DEBS.exists():
        shutil.copytree(images.DEBS, folder / "build/debs")


def _seconds_since_start(container: str, field: str = "") -> float:
    """Return the time from a container's start until now, or until the time in a state's field."""

    def read(field: str) -> float:
        text = commands.output("docker", "inspect", "-f", f"{{{{.State.{field}}}}}", container)
        return datetime.fromisoformat(text).timestamp()

    return (read(field) if field else time.time()) - read("StartedAt")


@contextmanager
def _container(*arguments: str) -> Iterator[str]:
    container = commands.output(*_RUN, "--detach", *arguments)
    try:
        yield container
    finally:
        commands.run("docker", "rm", "--force", container, quiet=True)


def _answers(url: str) -> bool:
    try:
        with urllib.request.urlopen(url, timeout=1):
            return True
    except OSError:
        return False


def _serve(image: str) -> float:
    """Return the seconds from the container's start until a new solo server is ready."""
    api, admin = free_ports(2)
    script = _SERVE.format(api, admin)
    with _container("--network=host", "--entrypoint=sh", image, "-c", script) as container:
        wait_until(lambda: _answers(f"http://127.0.0.1:{admin}/readyz"), "ready")
        return _seconds_since_start(container)


def _show_help(image: str) -> float:
    """Return the seconds for which a container with a short command runs."""
    with _container("--network=none", "--entrypoint=onevm", image, "list", "--help") as container:
        if commands.output("docker", "wait", container) != "0":
            raise BenchmarkError(f"onevm has failed in {image}")
        return _seconds_since_start(container, "FinishedAt")


_FIGURES: dict[str, Callable[[str], float]] = {
    "a solo server, until `/readyz` answers": _serve,
    "`onevm list --help`": _show_help,
}


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.images", description=__doc__)
    parser.add_argument("--against", default=history.LAST_RELEASE, help="default: %(default)s")
    parser.add_argument("--write-table", action="store_true", help="into benchmarks/results")
    asked = parser.parse_args()
    where = machine.describe(Path(tempfile.gettempdir()), machine.pin(2))
    base = images.base_image()
    python = images.python_version(base)
    images.collect_novnc()
    table = Table(
        "Seconds from the start of a container",
        ("figure", asked.against, "this code", "ratio"),
        f"Medians of {PAIRS} pairs, on {base} with Python {python}.",
    )
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="oned-images-")))
        (folder / "Dockerfile").write_text(_BASE.format(base=base))
        options = ("--build-arg", f"BASE_IMAGE={stack.enter_context(_built('base', folder))}")
        both = []
        for name, commit in (("old", asked.against), ("new", "HEAD")):
            (folder / name).mkdir()
            _prepare_context(commit, folder / name, python)
            both.append(stack.enter_context(_built(name, folder / name, "--target=oned", *options)))
        for figure, measure in _FIGURES.items():
            pairs = [[*map(measure, both)] for _ in range(PAIRS)]
            sides = (median(side) for side in zip(*pairs, strict=True))
            ratio = median(new / old for old, new in pairs)
            table.add(figure, *(f"{value:.2f}" for value in (*sides, ratio)))
    where.report("images", table, write=asked.write_table)


if __name__ == "__main__":
    try:
        main()
    except BenchmarkError as error:
        sys.exit(f"benchmarks: {error}")
