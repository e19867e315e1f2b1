"""A newer chart with a newer operator, and back again; and the way from the previous release.

What docs/how-to/upgrade.md tells users to type is what runs here.
"""

import dataclasses
import itertools
import json
import re
import shlex
import shutil
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
import yaml

from lab import history
from oned.model.tables.levels import Level
from onezone_operator import naming
from onezone_operator.reconcile.servers.upgrade import FLOOR
from tests.e2e import (
    clients,
    https,
    kube,
    leader_faults,
    logins,
    onezonebackups,
    onezones,
    timeouts,
)
from tests.e2e.onezonetasks import Task
from tests.e2e.releases import TAG, image_of, load_both_releases, retag
from tests.e2e.writer import Writer
from tests.e2e.zones_with_buckets import ask
from tools.artifacts import images
from tools.envs import clusters

pytestmark = [timeouts.limit(600), pytest.mark.alone]

PAGE = (kube.ROOT / "docs" / "how-to" / "upgrade.md").read_text()
NEWER = "0.8.999"
AUDIT_DAYS = 7
SAFE = ("HTTPS", "protected")
MARK = "example.org/upgrade"
"""An annotation of the leader Service, that the spec asks for."""
WHERE = ("-n", clusters.NAMESPACE)
CHILDREN = (
    "statefulsets,pods,services,endpointslices,configmaps,secrets,serviceaccounts,"
    "persistentvolumeclaims,poddisruptionbudgets,roles,rolebindings,networkpolicies"
)
LOOKS = 3
"""Of the operator at a zone, after which a write that it wanted to make would have been made."""
STEADY_SECONDS = 5
"""Between two of them."""
USERS = 30
"""Enough for the conversion of their passwords to take some seconds."""
PLAIN_REQUEST = """
import http.client
connection = http.client.HTTPConnection({host!r}, {port}, timeout=30)
connection.request("POST", "/RPC2", "")
response = connection.getresponse()
print(response.status, response.reason)
"""


@dataclasses.dataclass(frozen=True)
class State:
    """What an upgrade must leave alone.

    Attributes:
        versions: of every object of the zone but for its status; servers' pods among them.
        pods: uid of each server's pod.
        generation: of the OneZone.
    """

    versions: dict[str, str]
    pods: dict[str, str]
    generation: int

    @classmethod
    def of(cls, zone: onezones.Zone) -> State:
        """As it is now."""
        own = f"onezone.dev/zone={zone.name}"
        found = kube.kubectl_json("-n", zone.namespace, "get", CHILDREN, "-l", own)["items"]
        items = {f"{each['kind']}/{each['metadata']['name']}": each["metadata"] for each in found}
        return cls(
            versions={name: each["resourceVersion"] for name, each in items.items()},
            pods={name: items[f"Pod/{name}"]["uid"] for name in zone.pods()},
            generation=zone.get()["metadata"]["generation"],
        )


def documented(begins: str) -> list[str]:
    """The one command of the page that begins so, in words."""
    (found,) = re.findall(rf"^{re.escape(begins)} .*$", PAGE, re.MULTILINE)
    return shlex.split(found)


def upgrade_operator(chart: Path, *options: str) -> None:
    """Run the page's commands, with the checkout's CRDs and this chart for those of a release."""
    local = {"dist/crds.yaml": kube.ROOT / "crds", f"oci://$REGISTRY/{clusters.RELEASE}": chart}
    crds, upgrade = documented("kubectl apply --server-side"), documented("helm upgrade")
    for words in (crds, [*upgrade, *options]):
        kept = [local.get(it, it) for it in words if it not in {"--version", "$VERSION"}]
        kube.run(*kept, seconds=timeouts.OPERATOR_READY)


def make_newer_chart(folder: Path) -> Path:
    """A copy of the chart with a later version of it and of what it installs."""
    chart = folder / "onezone-operator"
    shutil.copytree(clusters.CHART, chart)
    about = yaml.safe_load((chart / "Chart.yaml").read_text())
    about |= {"version": NEWER, "appVersion": NEWER}
    (chart / "Chart.yaml").write_text(yaml.safe_dump(about))
    return chart


def deployment() -> dict[str, Any]:
    found: dict[str, Any] = kube.kubectl_json(*WHERE, "get", kube.OPERATOR_DEPLOYMENT)
    return found


def image() -> str:
    return str(deployment()["spec"]["template"]["spec"]["containers"][0]["image"])


def make_newer_image() -> str:
    """The operator's image under a later tag, on the nodes."""
    return retag(image(), NEWER)


def leading_image() -> str:
    """The image of the operator that holds the Lease; empty while its pod is gone."""
    lease = kube.kubectl_json(*WHERE, "get", "lease", clusters.RELEASE)
    holder = str(lease["spec"].get("holderIdentity") or "").partition("_")[0]
    found = kube.kubectl_json(
        *WHERE, "get", "pods", "-l", "app.kubernetes.io/name=onezone-operator"
    )["items"]
    images = {
        each["metadata"]["name"]: each["spec"]["containers"][0]["image"]
        for each in found
        if "deletionTimestamp" not in each["metadata"]
    }
    return str(images.get(holder, ""))


def see_at_work(zone: onezones.Zone, wanted: str, number: int) -> None:
    """Wait until an operator of this image leads, and has carried out a change of the spec."""
    kube.wait_until(
        "the other operator holds the Lease",
        lambda: leading_image() == wanted,
        timeouts.OPERATOR_READY,
    )
    annotations = {MARK: str(number)}
    zone.patch(endpoint={"annotations": annotations})

    def is_done() -> bool:
        service = kube.kubectl_json("-n", zone.namespace, "get", "service", zone.name)
        return annotations.items() <= service["metadata"].get("annotations", {}).items()

    kube.wait_until("it does what the spec says", is_done, timeouts.STEP)
    zone.wait_until_ready(3, timeouts.STEP)


def looked_at(zone: onezones.Zone) -> None:
    """Let the operator that leads look at the zone again and again."""
    time.sleep(LOOKS * STEADY_SECONDS)  # what must not happen cannot be waited for
    zone.wait_until_ready(3, timeouts.STEP)


def test_newer_and_back_without_a_restart(
    cluster: clusters.Cluster, zone: onezones.Zone, tmp_path: Path
) -> None:
    """Under a client that writes: pods, generation and every version of a child stay."""
    if cluster.kind_name is None:
        pytest.skip("an image can only be given to a kind cluster of this machine")
    chart, before = make_newer_chart(tmp_path), image()
    newer = make_newer_image()
    state, revision = State.of(zone), deployment()["metadata"]["generation"]
    assert f"StatefulSet/{zone.name}" in state.versions
    with clients.RetryingClient(zone.url(), zone.session()) as client:
        kube.step(f"upgrading to the chart {NEWER} and {newer}")
        upgrade_operator(chart, "--set-string", f"image.tag={NEWER}")
        try:
            kube.wait_until(
                "the newer operator holds the Lease",
                lambda: leading_image() == newer,
                timeouts.OPERATOR_READY,
            )
            assert deployment()["metadata"]["generation"] > revision
            looked_at(zone)
            assert State.of(zone) == state
            see_at_work(zone, newer, 1)
        finally:
            settled = State.of(zone)
            kube.step(f"rolling back to {before}")
            kube.run(*documented("helm rollback"), seconds=timeouts.OPERATOR_READY)
        kube.wait_until(
            "the older operator holds the Lease",
            lambda: leading_image() == before,
            timeouts.OPERATOR_READY,
        )
        looked_at(zone)
        assert State.of(zone) == settled
        see_at_work(zone, before, 2)
    zone.patch(endpoint={"annotations": {MARK: None}})
    kube.scale_operator(1)
    assert State.of(zone).pods == state.pods
    assert not client.failed
    assert not client.errors, "a call had to be tried again"
    client.assert_nothing_lost(zone)


@pytest.fixture
def release(
    cluster: clusters.Cluster,
    nodes: None,
    namespace: str,
    tmp_path: Path,
) -> Iterator[str]:
    """The previous release's CRDs, chart and operator, which manages only this namespace."""
    present = images.build()
    load_both_releases(cluster, present, tmp_path)
    history.extract(history.LAST_RELEASE, tmp_path, "charts", "crds")
    slowly = {"seconds": timeouts.OPERATOR_READY}
    kube.run("helm", "uninstall", clusters.RELEASE, *WHERE, "--wait", **slowly)
    try:
        kube.kubectl("apply", "--server-side", "--force-conflicts", "-f", tmp_path / "crds")
        install = ("helm", "install", clusters.RELEASE, tmp_path / "charts" / "onezone-operator")
        kube.run(*install, *WHERE, "--set", f"watchNamespaces={{{namespace}}}", "--wait", **slowly)
        yield history.LAST_RELEASE
    finally:
        clusters.install_operator(present)


def versions(zone: onezones.Zone) -> set[tuple[str, int]]:
    """The minor version and the zone level that each server reports."""
    reports = [zone.server_status(server) for server in zone.pods()]
    return {(each["version"][:3], each["level"]["zone"]) for each in reports}


def upgrade_under_clients(zone: onezones.Zone, upgrade: Callable[[], None]) -> https.Client:
    """Upgrade a zone whose level is held, and release that, under clients that repeat no call.

    Return the one that has moved to HTTPS in between.
    """
    former = zone.url()
    with ExitStack() as stack:
        with Writer(zone) as plain:
            upgrade()
            zone.wait_until_reconciled(timeouts.ZONE_READY * 2)
            assert zone.get()["status"]["tls"] == {"protocols": "Both", "scheme": "https"}
            secure = stack.enter_context(https.Client(zone, zone.url()))
            plain.wait_for_writes(https.CALLS_MIN, timeouts.STEP)
        assert not plain.errors
        plain.assert_nothing_lost()
        pods = State.of(zone).pods
        zone.patch(updateStrategy={"holdLevel": False})
        wait_until_upgraded(zone)
        assert State.of(zone).pods == pods
    assert secure.errors == []
    pool = secure.call("one.documentpool.info", -2, -1, -1, onezones.DOCUMENT_TYPE)
    assert all(f"<NAME>{name}</NAME>" in pool for name in secure.written.values())
    with pytest.raises(clients.Refused):
        clients.Connection(former, zone.session()).call("one.system.version")
    return secure


def wait_until_upgraded(zone: onezones.Zone) -> None:
    """Wait until the level has risen, and the zone has HTTPS and protected credentials."""

    def is_safe() -> bool:
        status = zone.get()["status"]
        return (status["tls"]["protocols"], status["credentials"]["state"]) == SAFE

    kube.wait_until("the zone has its protections", is_safe, timeouts.ZONE_READY * 2)
    assert versions(zone) == {(TAG[:3], max(Level))}
    fit = ("--for=condition=AllServersFit", f"--timeout={timeouts.FITNESS - 10}s")
    kube.kubectl("-n", zone.namespace, "wait", *fit, f"onezone/{zone.name}")


def check_audit(zone: onezones.Zone, written: set[int]) -> None:
    """The servers have spec.audit, and each of these documents has exactly one record."""
    inside = ("-n", zone.namespace, "exec", zone.leader(), "-c", "oned", "--")
    assert f"DAYS = {AUDIT_DAYS}," in kube.kubectl(*inside, "cat", "/etc/one/oned.conf")
    printed = kube.kubectl(*inside, "onezone", "audit", "--object", "document")
    recorded = [
        each["id"]
        for record in map(json.loads, printed.splitlines())
        if (record["call"], record["outcome"]) == ("one.document.allocate", "success")
        for each in record["objects"]
        if each["type"] == "document" and each["id"] in written
    ]
    assert sorted(recorded) == sorted(written)


@timeouts.limit(1800)
def test_from_the_previous_release(namespace: str, release: str) -> None:
    """One zone follows the chart's image. The other names its own, and is left alone until then.

    No call of a client that never retries fails. The first zone holds its level meanwhile.
    """
    manifest = onezones.example("three-servers")
    held = manifest["spec"] | {"updateStrategy": {"holdLevel": True}, "audit": {"days": AUDIT_DAYS}}
    own = {"metadata": {"name": "following"}, "spec": held}
    following = onezones.declare(namespace, manifest | own, 3)
    manifest["spec"]["image"] = f"{images.REPOSITORY}/oned:{release}.0"
    pinned = onezones.declare(namespace, manifest, 3)
    zones = (following, pinned)
    for zone in zones:
        zone.wait_until_ready(3, timeouts.ZONE_READY * 2)
        assert versions(zone) == {(release, FLOOR)}
    state = State.of(pinned)

    def upgrade() -> None:
        kube.step("upgrading the operator")
        upgrade_operator(clusters.CHART)
        # Until the new operator has the Lease, Reconciled is the former one's word.
        kube.wait_until(
            "the rollout has begun",
            lambda: following.get()["status"]["plan"]["step"] != "Nothing",
            timeouts.OPERATOR_READY,
        )

    with clients.RetryingClient(pinned.url(), pinned.session()) as writer:
        check_audit(following, set(upgrade_under_clients(following, upgrade).written))
        assert image_of(following) == f"{images.REPOSITORY}/oned:{TAG}"
        pinned.wait_until_reconciled()
        kept = State.of(pinned)
        assert (kept.pods, kept.generation) == (state.pods, state.generation)
    assert not writer.failed

    kube.step("upgrading the pinned zone")
    *patch, change = documented("kubectl patch")
    change = change.replace("registry.example.org/onezone", images.REPOSITORY)
    kube.run(*patch, change, "-n", namespace)
    wait_until_upgraded(pinned)
    writer.assert_nothing_lost(pinned)


def kill_leaders_at_each_step(zone: onezones.Zone) -> None:
    """Kill the leader as soon as each step of an upgrade that has begun is seen, or has passed."""

    def has_new_server(_report: dict[str, Any]) -> bool:
        return any(version == TAG[:3] for version, _ in versions(zone))

    def is_converting(report: dict[str, Any]) -> bool:
        return report["credentials"] != "plain"

    def tries_backup(report: dict[str, Any]) -> bool:
        log = ("-n", zone.namespace, "logs", report["name"], "-c", "oned")
        return is_converting(report) or "trying a sealed backup" in kube.kubectl(*log)

    steps: dict[str, Callable[[dict[str, Any]], bool]] = {
        "the rollout": has_new_server,
        "the move to HTTPS": lambda _: zone.get()["status"]["tls"]["scheme"] == "https",
        "the rise of the level": lambda report: report["level"]["zone"] > FLOOR,
        "the trial backup": tries_backup,
        "the conversion": is_converting,
    }
    for step, has_begun in steps.items():

        def leader_in_step(has_begun: Callable[[dict[str, Any]], bool] = has_begun) -> Any:
            report = zone.server_status(zone.leader())
            return report["serving"] and has_begun(report) and report

        report = kube.wait_until(f"{step} has begun", leader_in_step, timeouts.ZONE_READY * 2)
        with leader_faults.killed(zone, report["name"]):
            state = f"level {report['level']['zone']}, credentials {report['credentials']}"
            kube.step(f"killed {report['name']} in {step}: {state}")


def check_safe(zone: onezones.Zone, sessions: list[str]) -> None:
    """Check that each server takes these logins, and no plain HTTP from another pod."""
    wrong = f"{sessions[0]}-not"
    for server, other in itertools.pairwise([*zone.pods(), zone.pods()[0]]):
        assert logins.refused(zone, server, [*sessions, wrong]) == [wrong]
        host = naming.server_host(zone.name, zone.namespace, server)
        request = PLAIN_REQUEST.format(host=host, port=onezones.API_PORT)
        assert zone.python(other, request).startswith("400 This port serves only HTTPS")
    inside = ("-n", zone.namespace, "exec", zone.leader(), "-c", "oned", "--")
    assert "$argon2id$" in kube.kubectl(*inside, "oneuser", "show", wrong.partition(":")[0])


@timeouts.limit(1800)
def test_leaders_die_at_each_step_from_the_previous_release(namespace: str, release: str) -> None:
    """A zone with plain HTTP and plain credentials becomes safe, and again after a restore."""
    manifest = onezones.example("three-servers")
    del manifest["spec"]["backup"]
    zone = onezones.make(namespace, manifest, 3)
    assert versions(zone) == {(release, FLOOR)}
    assert zone.url().startswith("http:")
    assert zone.server_status(zone.leader())["credentials"] == "plain"
    sessions = logins.create(zone, *(f"user-{number}" for number in range(USERS)))
    claim = "onezone-former"  # The chart's default values allow this prefix.
    kube.apply(onezonebackups.CLAIM | {"metadata": {"name": claim}}, "-n", namespace)
    ask(namespace, "before", zoneRef={"name": zone.name}, storage={"volume": {"claimName": claim}})
    onezonebackups.wait_until_taken(namespace, "before")
    later = logins.create(zone, "later")

    kube.step("upgrading the operator")
    upgrade_operator(clusters.CHART)
    kill_leaders_at_each_step(zone)
    zone.wait_until_ready(3, timeouts.SERVER_BACK)
    wait_until_upgraded(zone)
    check_safe(zone, sessions + later)

    kube.step("restoring the backup of the previous release")
    task = Task(zone, "back", type="Restore", backupRef={"name": "before"}, confirm=True)
    task.wait_until_over(timeouts.SERVER_BACK * 2)
    zone.wait_until_ready(3, timeouts.SERVER_BACK)
    wait_until_upgraded(zone)
    check_safe(zone, sessions)
    assert logins.refused(zone, zone.leader(), later) == later
