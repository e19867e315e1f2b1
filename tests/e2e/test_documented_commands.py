"""Commands that pages show for a zone on Kubernetes are typed, as they stand."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.e2e import kube, onezones, timeouts

pytestmark = timeouts.limit(900)

BLOCK = re.compile(r"^<!-- runs on a cluster -->\n```sh\n(.*?)^```", re.DOTALL | re.MULTILINE)
SECTIONS = {
    f"{path.stem}: {section.splitlines()[0]}": blocks
    for path in sorted((kube.ROOT / "docs" / "how-to").glob("*.md"))
    for section in path.read_text().split("\n## ")
    if (blocks := BLOCK.findall(section))
}


@pytest.mark.parametrize("section", SECTIONS)
def test_commands_of_a_section_run(zone: onezones.Zone, tmp_path: Path, section: str) -> None:
    """In the zone's namespace, with the plugin on the PATH. The zone is Ready afterwards, and its
    pods have oneadmin's password: the kubelet takes a while to bring a new one.
    """
    config = tmp_path / "kubeconfig"
    config.write_text(kube.kubectl("config", "view", "--raw", "--minify", "--flatten"))
    kube.run(
        "kubectl", "--kubeconfig", config, "config", "set-context", "--current",
        "--namespace", zone.namespace,
    )  # fmt: skip
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    done = subprocess.run(
        ["bash", "-euxo", "pipefail", "-c", "".join(SECTIONS[section])],
        cwd=tmp_path, env=os.environ | {"KUBECONFIG": str(config), "PATH": path},
        text=True, capture_output=True, timeout=timeouts.STEP * 3, check=False,
    )  # fmt: skip
    assert done.returncode == 0, done.stdout + done.stderr
    zone.wait_until_ready(3, timeouts.STEP * 3)
    for pod in zone.pods():
        command = ("-n", zone.namespace, "exec", pod, "--", "oneuser", "show")
        kube.wait_until(f"{pod} logs in", lambda c=command: kube.kubectl(*c), timeouts.STEP * 2)
