"""Run the commands of the pages that build on ``oned demo``."""

import os
import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.docs import tutorials

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

DOCS = Path(__file__).resolve().parents[2] / "docs"
MARKER = "<!-- runs in the demo -->\n"
PAGES = {path.stem: text for path in DOCS.rglob("*.md") if MARKER in (text := path.read_text())}
# These guides continue with the user and group that the first one creates.
for sequel in ("permissions", "quotas", "api-tokens"):
    PAGES["users-and-quotas"] += PAGES.pop(sequel)
EXPECTED = {
    "attach-disks-and-nics": r"VM ID: ",
    "cloud-init": r'(?s)SSH_PUBLIC_KEY="ssh-ed25519 .*USER_DATA="I2Nsb3VkLWNvbmZpZw',
    "publish-apps": r"IMAGE\n +ID: ",
    "production": r"no problems found",
    "quick-start": r"first +runn",
    "users-and-quotas": r"ann +shop +shop-1",
    "virtual-machines": r"new state is POWEROFF",
}
REPEAT = """
repeat() {
    for _ in {1..60}; do
        local printed=$("${@:2}")
        grep -qw "$1" <<< "$printed" && echo "$printed" && return
        sleep 0.3
    done
    return 1
}
"""


@pytest.fixture(scope="module")
def shell(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[[str], str]]:
    """A function that runs a script after the export line that the demo prints."""
    folder = tmp_path_factory.mktemp("demo")
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"

    def run(script: str) -> str:
        done = subprocess.run(
            ["bash", "-euxo", "pipefail", "-c", script],
            cwd=folder, env=os.environ | {"PATH": path, "HOME": str(folder)},
            stdin=subprocess.DEVNULL, text=True, capture_output=True, timeout=240, check=False,
        )  # fmt: skip
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    try:
        (export,) = re.findall(r"export ONE_XMLRPC=.*", run("oned demo --examples"))
        yield lambda script: run(f"{export}{REPEAT}{script}")
    finally:
        run("oned zone down --dir zone")


@pytest.mark.parametrize("page", sorted({*PAGES, *EXPECTED}))
def test_commands_of_a_page_run(page: str, shell: Callable[[str], str]):
    output = tutorials.follow(PAGES[page], shell, MARKER)
    assert re.search(EXPECTED[page], output), output
