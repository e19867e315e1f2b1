"""The commands of the tutorial "Your first zone on Kubernetes" print what the page shows.

The fixtures replace `make up` and `make down`. test_leader_pod_killed.py covers step 4.
"""

import re
from pathlib import Path

from tests.docs import tutorials
from tests.e2e import kube, onezones, timeouts

pytestmark = timeouts.limit(600)

STEPS = tutorials.steps((kube.ROOT / "docs/tutorial/first-zone.md").read_text())


def test_tutorial(namespace: str, tmp_path: Path) -> None:
    manifest = onezones.shown_example("three-servers")
    manifest["spec"]["tls"] = {"ipAddresses": [kube.node_address(node) for node in kube.nodes()]}
    zone = onezones.make(namespace, manifest, 3)
    port = re.findall(r":\d+/", zone.url())[0]
    (tmp_path / ".venv").symlink_to(kube.ROOT / ".venv")
    prelude = f'export no_proxy="*"; kubectl() {{ command kubectl -n {namespace} "$@"; }}\n'

    def shell(script: str) -> str:
        script = re.sub(r"(?m)^(make up|eval .*)$| --watch", "", script).replace(":32633/", port)
        bash = ("bash", "-euo", "pipefail", "-c", prelude + script)
        return kube.run("env", "-C", tmp_path, *bash, seconds=timeouts.STEP)

    def scale_and_watch(script: str) -> str:
        """Run the two lines of step 5. The second shows only the watch's last state."""
        scale, watch = script.splitlines()
        output = shell(scale)
        zone.wait_until_ready(5, timeouts.STEP * 2)
        return output + shell(watch)

    tutorials.follow(STEPS[1] + STEPS[2] + STEPS[3], shell)
    tutorials.follow(STEPS[5], scale_and_watch)
