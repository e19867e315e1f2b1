"""What a newcomer types: the tutorial as it stands, and `make cloud`."""

import os
import re
import shlex
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from lab.hostlab import guests, packages
from lab.hostlab.lab import Lab
from lab.results import ROOT
from tests.docs import tutorials

pytestmark = [pytest.mark.integration, pytest.mark.timeout(400)]

PRELUDE = f"""
make() {{ command make -C {shlex.quote(str(ROOT))} --assume-old=.venv/.installed "$@"; }}
repeat() {{
    local end=$((SECONDS + 120)) printed
    until printed=$("${{@:2}}"); [[ $printed == *"$1"* ]]; do ((SECONDS < end)); sleep 0.5; done
    echo "$printed"
}}
"""
Shell = Callable[[str], str]


@pytest.fixture
def shell(tmp_path: Path) -> Iterator[Shell]:
    """Runs scripts in an empty directory, and returns their output."""
    packages.require()
    guests.linux()
    (tmp_path / ".venv").symlink_to(ROOT / ".venv")
    own = {"HOSTLAB_DIR": str(tmp_path / "lab"), "PYTHONPATH": str(ROOT), "no_proxy": "*"}

    def run(script: str) -> str:
        done = subprocess.run(
            ["bash", "-euxo", "pipefail", "-c", PRELUDE + script],
            cwd=tmp_path, env=os.environ | own, stdin=subprocess.DEVNULL,
            text=True, capture_output=True, check=False,
        )  # fmt: skip
        assert done.returncode == 0, done.stdout + done.stderr[-4000:]
        return done.stdout

    yield run
    Lab(tmp_path / "lab").down()
    run("[ ! -e zone ] || .venv/bin/oned zone down --dir zone")
    run("[ ! -e lab-zone ] || .venv/bin/oned zone down --dir lab-zone")


def test_tutorial(shell: Shell, tmp_path: Path) -> None:
    page = (ROOT / "docs/tutorial/first-vm.md").read_text()
    assert page.count(" # until: ") == page.count(" # ") > 0
    tutorials.follow(page, shell)
    assert [path.name for path in tmp_path.iterdir()] == [".venv"]


def test_make_cloud_can_be_repeated_and_undone(shell: Shell, tmp_path: Path) -> None:
    lab = Lab(tmp_path / "lab")
    output = shell(".venv/bin/oned zone up --servers 1 --dir zone; make cloud ZONE=$PWD/zone")
    (address,) = re.findall(r"its IP is (\S+)", output)
    assert guests.wait_for_page(address, 10)["hostname"] == "lab-vm"
    assert address in shell("make cloud")
    assert len(lab.runs()) == 1

    (export,) = re.findall(r"export ONE_XMLRPC=\S+ ONE_AUTH=\S+", output.partition("its IP")[2])
    lists = f"{export}; for kind in host datastore vnet template; do .venv/bin/one$kind list; done"
    ours = re.compile(r"\blab\b|10\.213\.")
    assert ours.search(shell(lists))
    shell("make cloud-down")
    assert not ours.search(shell(lists))
    assert not lab.folder.exists()
