"""Commands in pages are typed into a shell beside a zone of real servers, where marked so."""

import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from lab.processes import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.timeout(240)]

ROOT = Path(__file__).resolve().parents[2]
BLOCK = re.compile(r"^<!-- runs in a local zone -->\n```sh\n(.*?)^```", re.DOTALL | re.MULTILINE)
PAGES = {
    path.stem: blocks
    for path in sorted((ROOT / "docs").rglob("*.md"))
    if (blocks := BLOCK.findall(path.read_text()))
}
ONED = Path(sys.executable).with_name("oned")


@pytest.fixture(scope="module")
def shell(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, str]]:
    """The environment of somebody who is at the first server of a zone."""
    folder = tmp_path_factory.mktemp("pages")
    zone = folder / "zone"
    try:
        subprocess.run([ONED, "zone", "up", "--servers", "3", "--dir", zone], check=True)
        first = json.loads((zone / "zone.json").read_text())["servers"][0]
        own = zone / first["name"]
        (folder / "one" / "etc").mkdir(parents=True)
        (folder / "one" / "etc" / "oned.conf").symlink_to(own / "oned.conf")
        yield os.environ | {
            "PATH": f"{ONED.parent}:{os.environ['PATH']}",
            "HOME": str(folder),
            "ONE_XMLRPC": first["endpoint"],
            "ONE_AUTH": str(zone / "one_auth"),
            "ONE_LOCATION": str(folder / "one"),
            "ONED_SERVER_NAME": first["name"],
            "ONED_VAR": str(own / "var"),
            "ADMIN": first["admin_endpoint"],
        }
    finally:
        subprocess.run([ONED, "zone", "down", "--dir", zone], check=False)


def adapted(text: str, shell: dict[str, str], folder: Path) -> str:
    """Addresses and folders of the example become those of the test; there is no bucket."""
    replaced = {
        "https://192.0.2.11:2633/RPC2": shell["ONE_XMLRPC"],
        "http://localhost:2636": shell["ADMIN"],
        "/var/lib/one/.one/one_auth": shell["ONE_AUTH"],
        "/var/lib/one/.one/one_key": str(Path(shell["ONE_AUTH"]).with_name("one_key")),
        "/backup/": f"{folder}/backup/",
        "file:///backup\n": f"file://{folder}/backup\n",
    }
    for example, own in replaced.items():
        text = text.replace(example, own)
    assert "://192.0.2." not in text, "the test would call an address of the example"
    return "".join(line for line in text.splitlines(keepends=True) if "s3://" not in line)


def is_healthy(shell: dict[str, str]) -> bool:
    done = subprocess.run(["onezone", "check"], env=shell, capture_output=True, check=False)
    return done.returncode == 0


@pytest.mark.parametrize("page", PAGES)
def test_commands_of_a_page_run(page: str, shell: dict[str, str], tmp_path: Path):
    (tmp_path / "backup").mkdir()
    wait_until(lambda: is_healthy(shell), "healthy after the previous page")
    script = adapted("".join(PAGES[page]), shell, tmp_path)
    done = subprocess.run(
        ["bash", "-euxo", "pipefail", "-c", script],
        cwd=tmp_path, env=shell, text=True, capture_output=True, timeout=180, check=False,
    )  # fmt: skip
    assert done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}"
