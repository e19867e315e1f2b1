"""The agent's tests pass on the oldest Python that a host may have.

The tests that import the server, the simulator or the lab cannot run there, and are left out.
"""

import ast
import os
import subprocess
import sys
from pathlib import Path

import pytest

from lab import host_python

HERE = Path(__file__).parent
ROOT = HERE.parents[2]
AVAILABLE = ("oned.agent", "proof.orders", "pytest", "cryptography", "msgspec")
LEFT_OUT = {"test_adoption.py", "test_lvm_metadata.py", "test_portability.py"}
"""The first two take minutes, and the last only reads the source."""


def imports(path):
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            yield node.module


def is_portable(path):
    return all(
        name.startswith(AVAILABLE) or name.partition(".")[0] in sys.stdlib_module_names
        for name in imports(path)
    )


def run(*arguments):
    """Run the hosts' Python with the agent's source on its path, and expect success."""
    environment = {
        **{name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")},
        "PYTHONPATH": f"{ROOT}:{ROOT}/oned/src",
    }
    result = subprocess.run(
        [host_python.interpreter(), *arguments],
        env=environment,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    assert result.returncode == 0, result.stdout


def test_every_module_of_the_agent_can_be_imported():
    paths = (ROOT / "oned/src/oned/agent").rglob("*.py")
    names = {".".join(path.relative_to(ROOT / "oned/src").with_suffix("").parts) for path in paths}
    run("-S", "-W", "error", "-c", f"import {', '.join(sorted(names))}")


@pytest.mark.timeout(600)
def test_the_tests_that_need_only_the_agent_pass(tmp_path):
    paths = [path for path in sorted(HERE.rglob("test_*.py")) if path.name not in LEFT_OUT]
    chosen = list(filter(is_portable, paths))
    assert HERE / "execution/test_shared_journal.py" in chosen, "It runs whole orders"
    settings = tmp_path / "pytest.ini"
    settings.write_text("[pytest]\nasyncio_mode=auto\nmarkers=integration\ntimeout=180\n")
    options = ("--quiet", "--noconftest", "--import-mode=importlib", "-p", "no:cacheprovider")
    run("-m", "pytest", "-c", settings, f"--rootdir={ROOT}", *options, *chosen)
