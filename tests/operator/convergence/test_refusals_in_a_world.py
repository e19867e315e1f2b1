"""A refusal is visible and stays local, and a policy that rewrites images stalls nothing."""

import pickle

import pytest

from onezone_operator import naming
from onezone_operator.errors import Forbidden, Invalid, Unavailable
from onezone_operator.plugin.gather import Facts
from onezone_operator.plugin.view import build_view, render_table
from tests.operator.support.admission import Refuse, RewriteImages
from tests.operator.support.convergence import converge
from tests.operator.support.facts import build_observed, build_zone
from tests.operator.support.sealing import KEY, KEY_REFERENCE, sealed_zone
from tests.operator.support.standing_facts import IN_FORCE, standing
from tests.operator.support.world import ZONE, Wire, World

DENIED = Refuse("").message
STORAGE = {"volume": {"claimName": "backups"}}
_saved: list[bytes] = []


@pytest.fixture
async def world():
    if not _saved:
        world = World()
        world.declare(replicas=3)
        await converge(world, 60)
        _saved.append(pickle.dumps(world))
    return pickle.loads(_saved[0])


async def run(world, passes=30):
    for _ in range(passes):
        try:
            await world.run_pass()
        except Unavailable:
            assert world.policies
        world.step()


def back_up(world, **spec):
    spec |= {"zoneRef": {"name": ZONE}, "storage": STORAGE}
    world.put(naming.BACKUP_KIND, "now", {"spec": spec})


def pods(world):
    world.note_pods()
    return world.pods_before


def check_shown(world, reason="StepFailed", message=DENIED):
    status = world.zone().status
    assert standing(status) == ("Stalled", reason)
    assert message in status.condition("Stalled").message
    assert message in status.condition("Admitted").message


async def lift(world):
    world.policies.clear()
    await converge(world, 80)
    assert world.zone().status.condition("Admitted").status == "True"
    assert standing(world.zone().status) == IN_FORCE


@pytest.mark.parametrize(
    ("policy", "spec"),
    [
        (Refuse("Service", ZONE, error=Invalid), {"endpoint": {"type": "NodePort"}}),
        (Refuse("PodDisruptionBudget", error=Unavailable), {}),
        (Refuse("NetworkPolicy"), {"networkPolicy": {"enabled": True}}),
        (Refuse("Ingress"), {"console": {"ingress": {"host": "cloud.example"}}}),
        (Refuse("Deployment"), {"fireEdge": {"image": "fireedge:1"}}),
    ],
)
async def test_a_refused_object_blocks_neither_scaling_nor_backups(world, policy, spec):
    world.policies.append(policy)
    world.declare(replicas=5, **spec)
    back_up(world)
    await run(world, 45)
    assert world.is_converged()
    assert world.backups()[0].has_succeeded
    check_shown(world)
    writes, calls = world.writes, world.calls
    await run(world, 10)
    assert world.writes == writes
    assert 1 <= world.calls - calls <= 4
    await lift(world)


@pytest.mark.parametrize("kind", ["ConfigMap", "StatefulSet", "Pod"])
async def test_no_server_is_added_or_restarted_if_its_pod_cannot_come(world, kind):
    before = pods(world)
    world.policies.append(Refuse(kind, "zone-3" if kind == "Pod" else ""))
    world.policies += [Refuse(kind, name) for name in before]
    world.declare(replicas=5, logLevel="debug")
    back_up(world)
    await run(world)
    assert (pods(world), len(world.members)) == (before, 3)
    assert world.backups()[0].has_succeeded
    check_shown(world)
    await lift(world)


async def test_a_healthy_server_is_not_replaced_if_its_pod_would_be_refused(world):
    before = pods(world)
    world.policies.append(Refuse("Pod"))
    world.ask("replace", type="ReplaceServer", server="zone-1")
    await run(world, 8)
    assert (pods(world), len(world.voters())) == (before, 3)
    check_shown(world)


@pytest.mark.parametrize("way", ["annotation", "older role"])
async def test_a_dry_run_that_is_wrongly_refused_need_not_block(world, monkeypatch, way):
    async def refuse(_):
        raise Forbidden("only controllers may create pods")

    async def list_objects(kind, *arguments, **options):
        if kind == "ResourceQuota":
            raise Forbidden("cannot list resourcequotas")
        return await World.list_objects(world, kind, *arguments, **options)

    monkeypatch.setattr(world, "try_create", refuse)
    if way == "annotation":
        metadata = world.objects[naming.KIND, ZONE]["metadata"]
        metadata.setdefault("annotations", {})[naming.SKIP_DRY_RUN_ANNOTATION] = "true"
    else:
        monkeypatch.setattr(world, "list_objects", list_objects)
    world.declare(replicas=5)
    await run(world, 20)
    assert len(world.voters()) == 5


async def test_a_refused_job_stalls_its_backup_until_the_timeout_but_not_scaling(world):
    world.policies.append(Refuse("Job"))
    back_up(world, timeoutSeconds=60)
    world.declare(replicas=5)
    await run(world)
    assert world.is_converged()
    check_shown(world)
    assert standing(world.backups()[0].status) == ("Stalled", "Waiting")
    world.step(60)
    await run(world, 5)
    assert standing(world.backups()[0].status) == ("Stalled", "Failed")
    assert DENIED in world.backups()[0].status.message
    await lift(world)


async def test_a_restore_whose_check_is_refused_says_so_and_blocks_nothing():
    world = await sealed_zone()
    world.put_secret("onezone-recovery", recovery_key=KEY)
    world.policies.append(Refuse("Job"))
    back_up(world)  # Each attempt of a sealed backup writes a Secret before its Job is refused.
    world.ask("restore", type="Restore", location=[*world.files][-1], confirm=True, **KEY_REFERENCE)
    world.declare(replicas=5)
    await run(world, 40)
    assert len(world.voters()) == 5
    assert DENIED in world.task("restore").status.message
    assert not world.task("restore").is_started


async def test_the_plugin_shows_a_refusal_that_only_the_operator_has_met(world):
    world.policies.append(Refuse("Service"))
    world.declare(endpoint={"type": "NodePort"})
    await run(world, 3)
    zone = build_zone(status=world.objects[naming.KIND, ZONE]["status"])
    view = build_view(Facts(zone, build_observed(zone), {}), world.now)
    assert view.waiting_for == "StepFailed"
    assert f"Refused:  Writing Service/zone: {DENIED}" in render_table(view)


async def test_the_refused_pod_of_a_job_is_shown_on_its_backup(world):
    world.policies.append(Refuse("Pod"))
    back_up(world)
    await run(world, 12)
    check_shown(world, "PodRefused")
    assert DENIED in world.backups()[0].status.message
    await lift(world)
    assert world.backups()[0].has_succeeded


@pytest.mark.parametrize(
    ("kind", "reason"),
    [
        *((kind, "PodRefused") for kind in ("Pod", "PersistentVolumeClaim")),
        *((kind, "StepFailed") for kind in ("Secret", "ServiceAccount", "NetworkPolicy")),
    ],
)
async def test_a_new_zone_says_why_it_has_no_pod(kind, reason):
    world = World(policies=[Refuse(kind)])
    world.declare(replicas=1, networkPolicy={"enabled": True})
    await run(world, 20)
    assert not pods(world)
    check_shown(world, reason)
    await lift(world)


async def test_a_refused_job_gets_the_corrected_resources(world):
    def quota(kind, _, content):
        if kind == "Pod" and "cpu" not in content["spec"]["containers"][0]["resources"]["limits"]:
            raise Forbidden(DENIED)

    world.policies.append(quota)
    back_up(world)
    await run(world, 12)
    check_shown(world, "PodRefused")
    world.declare(jobs={"resources": {"limits": {"cpu": "1"}}})
    await run(world, 15)
    assert world.backups()[0].has_succeeded
    assert world.zone().status.condition("Admitted").status == "True"


async def test_a_zone_without_its_leader_service_is_not_ready():
    world = World(policies=[Refuse("Service", ZONE)])
    world.declare(replicas=1)
    await run(world, 20)
    assert world.voters()
    assert world.zone().status.condition("Ready").status == "False"
    await lift(world)
    assert world.zone().status.condition("Ready").status == "True"


async def test_a_brief_or_old_refusal_of_a_pod_is_not_reported(world):
    world.warn(world.objects["StatefulSet", ZONE], "FailedCreate", "long ago")
    world.step(60)
    world.kill_pod("zone-1")
    world.step()
    world.policies.append(Refuse("Pod"))
    world.kill_pod("zone-2")
    await run(world, 4)
    assert world.zone().status.condition("Admitted") is None
    await run(world, 4)
    check_shown(world, "PodRefused")


async def test_a_load_balancers_refusal_is_shown_until_there_is_an_address(world):
    world.declare(endpoint={"type": "LoadBalancer"})
    world.warn(world.objects["Service", ZONE], "AllocationFailed", "no available IPs")
    await run(world, 8)
    check_shown(world, "AddressRefused", "no available IPs")
    world.objects["Service", ZONE]["status"] = {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}}
    await run(world, 8)  # The servers load a certificate for that address.
    await lift(world)


async def test_the_refused_pods_of_a_deployment_are_shown(world):
    world.declare(fireEdge={"image": "fireedge:1"})
    await run(world, 8)
    failure = {"type": "ReplicaFailure", "status": "True", "message": DENIED}
    world.objects["Deployment", "zone-fireedge"]["status"] = {"conditions": [failure]}
    await world.run_pass()
    check_shown(world, "PodRefused")


async def test_a_policy_that_caps_the_replicas_is_a_refusal_that_scaling_back_ends(world):
    def cap(kind, _, content):
        if kind == "StatefulSet":
            content["spec"]["replicas"] = 3

    world.check_resize = lambda _: None  # The policy, not the operator, leaves a member no pod.
    world.policies.append(cap)
    world.declare(replicas=5)
    await run(world, 10)
    check_shown(world, message="sets spec.replicas to 3")
    world.declare(replicas=3)
    await run(world, 12)
    assert world.is_as_desired()


@pytest.mark.parametrize(
    "policy", [RewriteImages(), RewriteImages("{}@sha256:0"), RewriteImages(kinds=("Pod",))]
)
async def test_rewritten_images_stall_nothing_even_after_a_restart(world, policy):
    world.policies.append(policy)
    world.declare(image="oned:2", fireEdge={"image": "fireedge:1"})
    back_up(world)
    await converge(world, 60)
    image = world.objects["Pod", "zone-0"]["spec"]["containers"][0]["image"]
    assert image == policy.pattern.format("oned:2")
    calls = world.calls
    world.start_operator_on(Wire(world))
    await run(world, 3)
    assert world.calls == calls
    assert standing(world.zone().status) == IN_FORCE


async def test_under_such_a_policy_an_edit_is_reverted_and_a_blocked_image_held():
    def container():
        return world.objects["StatefulSet", ZONE]["spec"]["template"]["spec"]["containers"][0]

    world = World(policies=[RewriteImages()])
    world.declare(replicas=1, image="oned:0.1.0")
    await converge(world, 60)
    container()["image"] = "mirror.example/other:0.1.0"
    await run(world, 1)
    world.declare(image="oned:9.0.0")
    await run(world, 6)
    assert standing(world.zone().status) == ("Stalled", "UpgradeBlocked")
    assert container()["image"] == "mirror.example/oned:0.1.0"
