"""HAProxy with a configuration of examples/haproxy."""

import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

EXAMPLES = Path(__file__).resolve().parents[2] / "examples" / "haproxy"


@contextmanager
def haproxy(configuration: str, directory: Path) -> Iterator[None]:
    """Run it; its file and its log are in ``directory``."""
    program = shutil.which("haproxy", path=f"{os.environ['PATH']}:/usr/sbin")
    if program is None and os.environ.get("CI") == "true":
        pytest.fail("haproxy is missing: make prepare installs it, from Debian")
    if program is None:
        pytest.skip("no haproxy: it is Debian's package of that name")
    path = directory / "haproxy.cfg"
    path.write_text(configuration)
    with (directory / "haproxy.log").open("wb") as log:
        process = subprocess.Popen([program, "-db", "-f", path], stdout=log, stderr=log)
        try:
            yield
        finally:
            process.terminate()
            process.wait(timeout=20)
