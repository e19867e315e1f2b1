"""kstatus, Argo CD's script and the documented ``kubectl wait`` judge a zone of a real operator."""

import json
import re
import shlex
import subprocess
from collections.abc import Iterator
from typing import Any

import pytest

from lab.goprograms import KUBERNETES
from lab.operatorlab.lab import ZONES, Lab
from lab.processes import wait_until
from onezone_operator import naming
from tests.apiserver.rendering import ROOT
from tests.gitops.judges import argo_cd, kstatus

pytestmark = pytest.mark.timeout(300)

(WAIT,) = re.findall(
    r"^kubectl (wait .*)$", (ROOT / "docs" / "how-to" / "gitops.md").read_text(), re.MULTILINE
)
SPEC = {
    "replicas": 3,
    "backup": {"suspend": True},  # No Job runs here.
    "imagePullSecrets": [{"name": "second"}, {"name": "first"}],
    "updateStrategy": {"maintenanceWindows": [{"schedule": "* * * * *"}]},
}


class Repository:
    """A user who applies one OneZone with kubectl."""

    def __init__(self, lab: Lab, namespace: str) -> None:
        self.lab, self.namespace = lab, namespace
        self._login = lab.api.kubeconfig("git", groups=("system:masters",))

    def kubectl(self, *words: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
        command = ["kubectl", f"--kubeconfig={self._login}", "-n", self.namespace, *words]
        return subprocess.run(
            command,
            executable=KUBERNETES.binary(),
            input=stdin,
            text=True,
            capture_output=True,
            check=False,
        )

    def apply(self, *command: str, **changes: Any) -> None:
        """Apply on the server, as Flux does, or run another command on the manifest."""
        kind = {"apiVersion": "onezone.dev/v1alpha1", "kind": "OneZone"}
        manifest = json.dumps({**kind, "metadata": {"name": "zone"}, "spec": SPEC | changes})
        done = self.kubectl(*command or ("apply",), "--server-side", "-f", "-", stdin=manifest)
        assert done.returncode == 0, done.stdout + done.stderr

    def is_in_force(self, seconds: int) -> bool:
        done = self.kubectl(*shlex.split(WAIT), f"--timeout={seconds}s")
        assert done.returncode == 0 or "timed out" in done.stderr, done.stderr
        return done.returncode == 0

    def zone(self) -> Any:
        return self.lab.zone(self.namespace, "zone")

    def health(self) -> tuple[str, ...]:
        zone = self.zone()
        return (*kstatus(zone), *argo_cd(zone))

    def pods(self) -> set[str]:
        pods = self.lab.api.request("GET", f"/api/v1/namespaces/{self.namespace}/pods")["items"]
        return {each["metadata"]["uid"] for each in pods}

    def versions_after(self, zone: Any) -> list[Any]:
        """Every version of the OneZone since this one."""
        since = zone["metadata"]["resourceVersion"]
        query = f"watch=true&timeoutSeconds=1&resourceVersion={since}"
        watch = self.kubectl(
            "get", "--raw", f"{ZONES}/namespaces/{self.namespace}/onezones?{query}"
        )
        return [json.loads(line)["object"] for line in watch.stdout.splitlines()]

    def run_operator(self, request: pytest.FixtureRequest) -> Any:
        operator = self.lab.operator(self.namespace, namespaces=self.namespace)
        request.addfinalizer(operator.end)
        return operator


@pytest.fixture
def git(lab: Lab, request: pytest.FixtureRequest) -> Iterator[Repository]:
    namespace = request.node.name.replace("_", "-")[:40].strip("-")
    lab.api.make_namespace(namespace)
    yield Repository(lab, namespace)
    lab.api.request("DELETE", f"{ZONES}/namespaces/{namespace}/onezones/zone")


def test_unseen_ready_rolling_and_refused(git: Repository, request: pytest.FixtureRequest):
    git.apply()
    assert git.health() == ("InProgress", "Progressing")
    assert not git.is_in_force(1)
    operator = git.run_operator(request)
    assert git.is_in_force(120)
    assert git.health() == ("Current", "Healthy")

    # Without an operator, the moment right after `kubectl apply` lasts.
    git.lab.end(operator)
    ready, old_pods = git.zone(), git.pods()
    git.apply(logLevel="debug")
    assert not git.is_in_force(1)
    git.run_operator(request)
    assert git.is_in_force(120)
    assert len(git.pods() - old_pods) == 3
    roll = git.versions_after(ready)
    assert [it["status"]["plan"]["step"] for it in roll].count("ReplacePod") >= 3
    assert kstatus(*roll) == [*["InProgress"] * (len(roll) - 1), "Current"]
    assert argo_cd(*roll) == [*["Progressing"] * (len(roll) - 1), "Healthy"]

    for refused, cause in (
        ({"config": {"MAX_CONN": "many"}}, "MAX_CONN"),
        ({"storage": {"size": "1Mi"}}, "cannot shrink"),
        ({"endpoint": {"annotations": {"x" * 400: ""}}}, "unreadable"),
    ):
        before = git.zone()
        git.apply(logLevel="debug", **refused)
        wait_until(lambda: git.health() == ("Failed", "Degraded"), f"refused: {cause}")
        assert not git.is_in_force(1)
        assert "Current" not in kstatus(*git.versions_after(before))
        conditions = {each["type"]: each for each in git.zone()["status"]["conditions"]}
        assert cause in conditions["Stalled"]["message"]
        assert conditions["Ready"]["status"] == "True"
    git.apply(logLevel="debug")
    assert git.is_in_force(60)


def test_the_operator_writes_only_the_status_and_one_memo(
    git: Repository, request: pytest.FixtureRequest
):
    mark = git.lab.api.mark()
    git.apply()
    applied = git.zone()
    git.run_operator(request)
    assert git.is_in_force(120)
    git.apply("diff")
    assert git.zone()["spec"] == applied["spec"]
    assert git.zone()["metadata"]["generation"] == 1

    # `kubectl scale` is a user's write, which the next apply takes back.
    assert git.kubectl("scale", "onezone/zone", "--replicas=1").returncode == 0
    assert git.is_in_force(120)
    assert len(git.pods()) == 1
    git.apply("apply", "--force-conflicts", hibernated=True)
    assert git.is_in_force(120)
    assert git.pods() == set()

    written = [
        event["objectRef"].get("subresource")
        for event in git.lab.api.requests("operator", since=mark)
        if event["verb"] not in {"get", "list", "watch"}
        and event.get("objectRef", {}).get("resource") == "onezones"
    ]
    assert set(written) == {"status", None}
    zone = json.loads(git.kubectl("get", "onezone/zone", "-ojson", "--show-managed-fields").stdout)
    (owned,) = (
        entry["fieldsV1"]
        for entry in zone["metadata"]["managedFields"]
        if entry["manager"] == naming.FIELD_MANAGER and "subresource" not in entry
    )
    assert owned.keys() == {"f:metadata"}
    assert owned["f:metadata"]["f:annotations"].keys() - {"."} == {f"f:{naming.MEMO_ANNOTATION}"}
