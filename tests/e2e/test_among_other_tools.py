"""A zone on four workers with movable volumes, among drains, a quota, and restored namespaces."""

import time

import pytest

from tests.e2e import kube, movable_volumes, onezonebackups, onezones, plugin, timeouts
from tests.e2e.onezonetasks import Task
from tests.e2e.saved_namespaces import SavedNamespace
from tests.e2e.watches import PlacementWatch, RouteWatch
from tests.e2e.writer import Writer
from tests.e2e.zones_with_buckets import ask

pytestmark = [timeouts.limit(1800), pytest.mark.alone, pytest.mark.usefixtures("workers")]

RESOURCES = {"limits": {"cpu": "2", "memory": "1Gi"}}
SPARE_VOLUMES = 5
QUIET_SECONDS = 15
"""Three passes of the operator. What must not happen cannot be waited for."""


@pytest.fixture
def workers(nodes):
    names = sorted(set(kube.nodes()) - {kube.entry_node()})
    if len(names) != 4:
        pytest.skip("needs four workers: make down; python -m tools.test kind-neighbours")
    for _ in range(SPARE_VOLUMES):
        movable_volumes.create()
    yield names
    for node in names:
        kube.bring_node_back(node)
        kube.kubectl("uncordon", node)
    movable_volumes.delete_all()


def declare(namespace, storage_class=movable_volumes.CLASS, **spec):
    """Declare a zone under a quota that has room for three servers and one Job."""
    kube.kubectl("-n", namespace, "create", "quota", "team", "--hard=limits.cpu=8")
    storage = {"size": "1Gi", "storageClassName": storage_class}
    return onezones.declare(namespace, onezonebackups.manifest("zone", storage=storage, **spec), 3)


def condition(zone, name):
    conditions = zone.get().get("status", {}).get("conditions", [])
    return next((entry for entry in conditions if entry["type"] == name), {})


def identities(zone):
    """Return what changes with an election, a replaced server or a discarded database."""
    statuses = {server: zone.server_status(server) for server in zone.pods()}
    return {server: (status["term"], status["disk"]) for server, status in statuses.items()}


def lose_node(zone, *, is_deleted):
    """Kill a server's node, wait until that server votes elsewhere, and return both names.

    The only operator's node is spared: Kubernetes takes five minutes to move that pod.
    """
    spared = kube.node_of_only_operator()
    server = next(pod for pod in (zone.leader(), *zone.pods()) if zone.node_of(pod) != spared)
    node = zone.node_of(server)
    kube.step(f"killing {node}, the node of {server}")
    kube.docker("kill", node)
    if is_deleted:
        kube.kubectl("delete", "node", node)

    def has_moved():
        pod = kube.kubectl_json("-n", zone.namespace, "get", "pod", server)
        return pod["spec"].get("nodeName", node) != node and kube.is_ready(pod)

    kube.wait_until(f"{server} runs on another node", has_moved, timeouts.NODE_BACK)
    zone.wait_until_ready(3, timeouts.SERVER_BACK)
    return server, node


def check_copy(zone, copy, written):
    """Check that a copy claims nothing, can be inspected, and is not activated by accident."""
    copy.wait_until_waiting_for("CopyNotOpened", timeouts.ZONE_READY)
    time.sleep(QUIET_SECONDS)
    assert not copy.route().addresses
    plugin.onezone(copy, "recover", copy.name, "--confirm", seconds=timeouts.SERVER_BACK * 2)
    copy.wait_until_ready(3, timeouts.SERVER_BACK)
    assert written.items() <= copy.documents(copy.leader()).items()
    assert condition(copy, "Activated")["status"] == "False"
    assert f"-n {copy.namespace} " in condition(copy, "Activated")["message"]
    service = kube.kubectl_json("-n", copy.namespace, "get", "service", copy.name)
    assert service["spec"]["type"] == "ClusterIP"
    with pytest.raises(kube.CommandFailed, match=zone.namespace):
        activate(copy)


def activate(zone):
    kube.kubectl("-n", zone.namespace, "exec", zone.leader(), "--", "onezone", "activate", 0)


def test_drains_a_deleted_node_and_a_copy(namespace, workers, tmp_path):
    zone = declare(namespace, resources=RESOURCES, replaceUnreachableAfterSeconds=30)
    zone.wait_until_ready(3)
    with Writer(zone) as writer, PlacementWatch(zone) as placement:
        for node in workers:
            kube.step(f"draining {node}")
            kube.drain(node, timeouts.SERVER_BACK)
            kube.kubectl("uncordon", node)
        kube.scale_operator(1)
        zone.wait_until_ready(3, timeouts.SERVER_BACK)
        lose_node(zone, is_deleted=True)

        node = zone.node_of(zone.leader())
        kube.step(f"draining {node}, whose server has nowhere to go")
        kube.drain(node)
        time.sleep(QUIET_SECONDS)
        kube.kubectl("uncordon", node)
        kube.scale_operator(1)
        zone.wait_until_ready(3, timeouts.SERVER_BACK)

        kube.step("copying the namespace")
        written = dict(writer.acknowledged)
        saved = SavedNamespace(zone, tmp_path)
        zone.wait_until_ready(3)
        before = identities(zone)
        copy = saved.restore(kube.make_namespace())
        check_copy(zone, copy, written)
        assert identities(zone) == before
        writer.wait_for_writes(20, timeouts.FAILOVER)
    zone.wait_until_ready(3)
    assert condition(zone, "ServersSpread")["status"] == "True"
    placement.assert_no_shared_node()
    writer.assert_nothing_lost()

    kube.step("the copy takes over")
    kube.kubectl("delete", "namespace", namespace, seconds=timeouts.DELETED)
    activate(copy)
    kube.wait_until(
        "the copy has its node port",
        lambda: "NodePort" in kube.kubectl("-n", copy.namespace, "get", "service", copy.name),
        timeouts.STEP,
    )
    copy.wait_until_ready(3, timeouts.SERVER_BACK)
    with Writer(copy) as writer:
        writer.wait_for_writes(20, timeouts.FAILOVER)
    writer.assert_nothing_lost()
    kube.kubectl("delete", "namespace", copy.namespace, "--wait=false")


def test_a_server_whose_volume_died_with_its_node_is_replaced(namespace):
    zone = declare(namespace, "standard", replaceUnreachableAfterSeconds=30)
    kube.wait_until(
        "the quota's refusal is shown",
        lambda: "must specify limits.cpu" in condition(zone, "Admitted").get("message", ""),
        timeouts.STEP,
    )
    zone.patch(resources=RESOURCES)
    zone.wait_until_ready(3)
    claims = kube.kubectl_json("-n", namespace, "get", "pvc")["items"]
    volumes = {claim["metadata"]["name"]: claim["spec"]["volumeName"] for claim in claims}
    with Writer(zone) as writer, PlacementWatch(zone) as placement, RouteWatch(zone) as route:
        server, node = lose_node(zone, is_deleted=False)
        before = identities(zone)
        kube.bring_node_back(node)
        time.sleep(QUIET_SECONDS)
        zone.wait_until_ready(3)
        assert identities(zone) == before
    kept = kube.kubectl_json("get", "pv", volumes[f"data-{server}"])["spec"]
    assert kept["persistentVolumeReclaimPolicy"] == "Retain"
    assert kube.docker("exec", node, "find", kept["hostPath"]["path"], "-name", "one.db")
    placement.assert_no_shared_node()
    route.assert_never_backwards()
    writer.assert_nothing_lost()


def last_revert(zone):
    return zone.server_status(zone.leader())["last_revert"]


def write(zone):
    """Write through the leader Service, and return the acknowledged documents."""
    with Writer(zone) as writer:
        writer.wait_for_writes(20, timeouts.FAILOVER)
    return writer.acknowledged


def test_reverted_volumes_and_a_restored_namespace(namespace, tmp_path):
    claim = onezonebackups.CLAIM
    claim_spec = claim["spec"] | {"storageClassName": movable_volumes.CLASS}
    kube.apply(claim | {"spec": claim_spec}, "-n", namespace)
    # The quota would refuse a scheduled backup's Job, and the zone would wait for that.
    backup = {"storage": onezonebackups.STORAGE, "suspend": True}
    zone = declare(namespace, resources=RESOURCES, backup=backup)
    zone.wait_until_ready(3)
    ask(namespace, "march", zoneRef={"name": zone.name})
    zone.wait_until_waiting_for("PodRefused")
    zone.patch(jobs={"resources": RESOURCES})
    location = onezonebackups.wait_until_taken(namespace, "march")["location"]
    task = Task(zone, "undo", type="Restore", location=location, confirm=True)
    task.wait_until_over(timeouts.SERVER_BACK * 2)
    zone.wait_until_ready(3, timeouts.SERVER_BACK)
    written = write(zone)
    saved = SavedNamespace(zone, tmp_path)

    kube.step("reverting the volumes by three terms")
    for number in range(3):
        Task(zone, f"switch-{number}", type="HandOver").wait_until_over(timeouts.STEP)
    assert not last_revert(zone)
    zone.patch(hibernated=True)
    kube.wait_until("the servers have stopped", lambda: not zone.pods(), timeouts.STEP)
    saved.revert_volumes()
    zone.patch(hibernated=False)
    zone.wait_until_ready(3)
    write(zone)
    assert (first_revert := last_revert(zone))

    kube.step("restoring the namespace under its own name")
    kube.kubectl("delete", "namespace", namespace, seconds=timeouts.DELETED)
    saved.restore(kube.make_namespace(namespace))
    zone.wait_until_ready(3)
    time.sleep(QUIET_SECONDS)
    write(zone)
    assert last_revert(zone) not in ("", first_revert)
    assert task.outcome() == "True"
    assert written.items() <= zone.documents(zone.leader()).items()
    assert onezonebackups.wait_until_taken(namespace, "march")["location"] == location
