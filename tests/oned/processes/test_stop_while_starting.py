"""A pod that is deleted while its server starts ends at once, not after its grace period."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = [pytest.mark.integration, pytest.mark.timeout(60)]


@pytest.mark.skipif(os.geteuid() != 0, reason="a PID namespace needs root")
def test_first_process_of_a_container_ends_on_sigterm_before_it_serves(tmp_path: Path):
    config = tmp_path / "oned.conf"
    os.mkfifo(config)  # the server waits at it, as long as it is open here
    serve = [sys.executable, "-m", "oned", "serve", "-c", config]
    with subprocess.Popen(["unshare", "--pid", "--kill-child", *serve]) as container:
        try:
            with config.open("w"):
                children = subprocess.check_output(["pgrep", "--parent", str(container.pid)])
                os.kill(int(children), signal.SIGTERM)
                assert container.wait(10) == 128 + signal.SIGTERM
        finally:
            container.kill()
