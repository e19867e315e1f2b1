"""The release tutorial's commands for tenants, with dummy drivers instead of hypervisors."""

import json
import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest
import yaml

from lab.operatorlab import fixtures
from lab.operatorlab.lab import ZONES, Lab
from lab.processes import wait_until
from onezone_operator.kube.interface import KINDS
from tests.apiserver import rendering
from tests.apiserver.chart_roles import KINDS as ROLES
from tests.apiserver.chart_roles import SYSTEM, install, used_by
from tests.docs import tutorials

ROOT = Path(__file__).resolve().parents[2]
PAGE = (ROOT / "docs/tutorial/cloud-from-a-release.md").read_text()
HOME, RELEASE, SECONDS = "tutorial", "tutorial-onezone-operator", 180
OPERATOR = f"system:serviceaccount:{SYSTEM}:{RELEASE}"
CHANGES = {
    r"(driver|DS_MAD|TM_MAD|VN_MAD)(: |=)\w+": r"\1\2dummy",
    r"10\.213\.0\.100": "192.0.2.100",
    r"10\.213\.": "127.0.",
    r"(kind: OneZone\n(?:.*\n)*?spec:\n)": r"\1  backup: {suspend: true}\n",  # No Job runs here.
    "namespace: default": f"namespace: {HOME}",
    "onezone-operator-tenant": f"{RELEASE}-tenant",
}

pytestmark = pytest.mark.timeout(600)


def copy_examples(folder: Path) -> Path:
    for path in Path(shutil.copytree(ROOT / "examples", folder)).glob("*/*.yaml"):
        text = path.read_text()
        for pattern, replacement in CHANGES.items():
            text = re.sub(pattern, replacement, text)
        path.write_text(text)
    return folder


def step(number: int) -> str:
    """Return a step without the request to the guest, which a dummy host does not run."""
    text = re.sub(r'(?m)^{"hostname".*', "", tutorials.steps(PAGE)[number])
    return re.sub(r"(?m)^curl .*", 'echo "address=$address"', text)


def test_a_tenant_runs_a_vm_and_another_gets_nothing_of_hers(lab: Lab, tmp_path: Path):
    examples = copy_examples(tmp_path / "examples")
    login = shutil.copy(lab.api.kubeconfig("reader", groups=("system:masters",)), tmp_path)

    def run(script: str) -> str:
        own = {"KUBECONFIG": str(login), "EXAMPLES": str(examples), "HOME": str(tmp_path)}
        command = ["bash", "-euc", script]
        done = subprocess.run(
            command, env=os.environ | own, capture_output=True, text=True, check=False
        )
        assert done.returncode == 0, done.stderr
        return done.stdout

    def message(kind: str, name: str) -> str:
        status = lab.api.request("GET", KINDS[kind].path("bob", name))["status"]
        assert "id" not in status
        return status.get("message", "")

    lab.api.make_namespace(HOME)
    run(f"kubectl config set-context --current --namespace {HOME}")
    run("kubectl apply -f $EXAMPLES/tenants/namespaces.yaml")
    cloud, tenants = (
        yaml.safe_load((examples / f"values/{it}.yaml").read_text()) for it in ("cloud", "tenants")
    )
    cloud["allowed"]["attributes"].append("OneDatastore/*_MAD=dummy")
    listed = ",".join(tenants["tenantNamespaces"])
    settings = (f"watchNamespaces={{{HOME}}}", f"tenantNamespaces={{{listed}}}")
    install(lab, [it for it in rendering.render(RELEASE, SYSTEM, *settings) if it["kind"] in ROLES])
    operator = lab.operator(
        "tutorial",
        kubeconfig=lab.api.kubeconfig(OPERATOR, token=lab.api.token(SYSTEM, RELEASE)),
        namespaces=HOME,
        tenant_namespaces=listed,
        allowed=json.dumps(cloud["allowed"]),
        steady_seconds="1",
    )
    try:
        with lab.real_objects():
            run("kubectl apply -f $EXAMPLES/cloud")
            wait_until(lambda: not fixtures.unready(lab, HOME), "the cloud", SECONDS)
            shown = tutorials.follow(step(5), run)
            assert re.search(r"web +zone +0 +RUNNING +127\.0\.0\.1\d +192\.0\.2\.100 +True", shown)
            assert "address=192.0.2.100" in shown
            tutorials.follow(step(6), run)
            wait_until(
                lambda: (
                    "OneImage tiny" in message("OneTemplate", "her-image")
                    and "OneNetwork lab" in message("OneVM", "her-network")
                    and "Secret web" in message("OneVM", "her-secret")
                ),
                "Bob's fixtures wait",
                SECONDS,
            )
            applied = tutorials.follow(step(7), run)
            assert {line.split()[-1] for line in applied.splitlines()} == {"unchanged"}
            assert used_by(lab, OPERATOR)[1] == set()
    finally:
        lab.end(operator)
        for namespace in (HOME, "alice", "bob"):
            fixtures.delete_all(lab, namespace)
        lab.api.request("DELETE", f"{ZONES}/namespaces/{HOME}/onezones")
