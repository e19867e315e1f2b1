"""Upgrade paths, and what happens to a blocked image."""

from dataclasses import replace

import pytest

from onezone_operator import naming
from onezone_operator.models.observed import ObservedStatefulSet, ReportedLevel
from onezone_operator.models.status import LevelStatus
from onezone_operator.models.version import Version
from onezone_operator.reconcile import build_status, plan
from onezone_operator.reconcile.servers import upgrade
from onezone_operator.reconcile.servers.upgrade import hold_image, plan_held_image
from onezone_operator.reconcile.steps import ApplyObjects, RegisterMember, Wait
from tests.operator.support.facts import NOW, build_observed, build_pod, build_reports, build_zone
from tests.operator.support.world import World

REFUSED = "example.org/oned:0.9.0"
HELD = {"updateStrategy": {"holdLevel": True}}


@pytest.mark.parametrize(
    ("image", "tag"),
    [
        ("oned:0.2.1", "0.2.1"),
        ("registry.example.org:5000/one/oned:v0.2.1-rc.1@sha256:00ff", "0.2.1"),
        ("registry.example.org:5000/one/oned", None),
        ("oned:main", None),
        ("oned:1.2", None),
        ("oned@sha256:00ff", None),
    ],
)
def test_version_of_an_image(image, tag):
    assert Version.of_image(image) == (None if tag is None else Version.parse(tag))


def asked(image, *versions, annotations=None, level=8, is_held=False, **spec):
    """A zone at rest with these versions, by default 0.7.0, when another image is asked for."""
    versions = (versions or ("0.7.0",)) * 3
    before = build_zone(image=f"example.org/oned:{versions[0]}", **spec)
    reports = {
        name: replace(report, version=told, level=ReportedLevel(level, 8, is_held))
        for (name, report), told in zip(build_reports().items(), versions, strict=False)
    }
    metadata = before.metadata.model_copy(update={"annotations": annotations or {}})
    after = before.spec.model_copy(update={"image": image})
    zone = before.model_copy(update={"spec": after, "metadata": metadata})
    return zone, build_observed(before, reports=reports)


def stopped(observed):
    return replace(observed, pods=(), reports={}, statefulset=ObservedStatefulSet(0, "new", True))


def verdict(zone, observed):
    wait = plan_held_image(zone, observed)
    return f"{wait.reason}: {wait.message}" if wait else "allowed"


STOP, RESTORE = "all servers must stop", "Restore a backup"


@pytest.mark.parametrize(
    ("running", "tag", "rolling", "at_rest"),
    [
        ("0.7.0", "0.7.3", "allowed", "allowed"),
        ("0.7.0", "0.8.0-dev", "allowed", "allowed"),
        ("0.7.0", "main", "allowed", "allowed"),
        ("0.8.0", "0.7.0", "allowed", "allowed"),
        ("0.6.0", "0.6.1", "allowed", "allowed"),
        ("0.6.0", "0.8.0", STOP, "allowed"),
        ("0.6.0", "main", STOP, "allowed"),
        ("0.1.0", "0.8.0", STOP, "allowed"),
        ("0.7.0", "0.9.0", STOP, "allowed"),
        ("0.8.0", "1.0.0", STOP, "allowed"),
        ("0.8.0", "0.6.0", RESTORE, RESTORE),
        ("0.9.0", "0.8.0", RESTORE, RESTORE),
    ],
)
def test_paths_of_running_and_of_stopped_servers(running, tag, rolling, at_rest):
    zone, observed = asked(f"example.org/other:{tag}", running)
    assert rolling in verdict(zone, observed)
    assert at_rest in verdict(zone, stopped(observed))


def test_a_rollback_is_blocked_once_the_level_has_risen():
    assert "the zone has level 9" in verdict(*asked("oned:0.7.0", "0.8.0", level=9))


@pytest.mark.parametrize("tag", ["0.8.0", "main"])
def test_a_rollout_needs_the_floor(tag):
    image = f"oned:{tag}"
    assert verdict(*asked(image, level=7)).startswith("UpgradeWaiting")
    held = verdict(*asked(image, level=7, is_held=True))
    assert held.startswith("UpgradeBlocked")
    assert "holdLevel to false" in held
    assert verdict(*asked(image, is_held=True, **HELD)) == "allowed"


def test_a_zone_that_is_converted_can_get_a_repaired_image():
    assert verdict(*asked("oned:main", "0.8.0", level=4, is_held=True)) == "allowed"


@pytest.mark.parametrize(("running", "level"), [("0.6.0", None), ("0.7.0", 7), ("0.7.0", 8)])
def test_stopped_servers_keep_the_way_back_that_the_spec_asks_for(running, level):
    zone, observed = asked("oned:0.8.0", running, **HELD)
    known = level and LevelStatus(current=level, latest=8, held=True)
    zone = zone.model_copy(update={"status": zone.status.model_copy(update={"level": known})})
    assert ("no way back" in verdict(zone, stopped(observed))) == (level != upgrade.FLOOR)


@pytest.mark.parametrize(("names", "said"), [(("a", "b"), "are done: a, b"), (None, "a leader")])
def test_a_rollout_waits_for_data_migrations(names, said):
    zone, observed = asked("oned:0.8.0")
    observed = replace(observed, data_migrations=names)
    step = plan(zone, observed, NOW)
    assert (step.reason, step.is_trouble) == ("UpgradeWaiting", False)
    assert said in step.message
    assert build_status(zone, observed, step, NOW).holds("Reconciling")
    assert verdict(zone, replace(observed, reports={})) == "allowed"


def test_pods_without_their_statefulset_keep_their_image():
    zone, observed = asked("oned:0.8.0", "0.6.0")
    pods = tuple(replace(pod, image="oned:0.6.0") for pod in observed.pods)
    orphaned = replace(observed, objects={}, statefulset=None, pods=pods)
    assert hold_image(zone, orphaned).spec.image == "oned:0.6.0"


def test_blocked_image_is_not_written():
    zone, observed = asked(REFUSED)
    step = plan(zone, observed, NOW)
    assert isinstance(step, Wait)
    assert (step.reason, step.is_trouble) == ("UpgradeBlocked", True)
    assert STOP in step.message
    status = build_status(zone, observed, step, NOW)
    config = status.condition("ConfigInSync")
    assert (config.status, config.reason) == ("False", "UpgradeBlocked")
    assert status.condition("Ready").status == "True"


def test_other_changes_go_on_with_the_old_image():
    zone, observed = asked(REFUSED)
    spec = zone.spec.model_copy(update={"log_level": "debug"})
    step = plan(zone.model_copy(update={"spec": spec}), observed, NOW)
    assert isinstance(step, ApplyObjects)
    (statefulset,) = [each for each in step.manifests if each["kind"] == "StatefulSet"]
    (container,) = statefulset["spec"]["template"]["spec"]["containers"]
    assert container["image"] == "example.org/oned:0.7.0"
    grown = zone.spec.model_copy(update={"replicas": 5})
    assert isinstance(plan(zone.model_copy(update={"spec": grown}), observed, NOW), RegisterMember)


def test_override_is_of_one_version():
    zone, observed = asked(REFUSED, annotations={naming.ALLOW_VERSION_ANNOTATION: "0.9.0"})
    assert isinstance(plan(zone, observed, NOW), ApplyObjects)
    zone, observed = asked(REFUSED, annotations={naming.ALLOW_VERSION_ANNOTATION: "0.8.0"})
    assert plan(zone, observed, NOW).reason == "UpgradeBlocked"


def test_oldest_and_newest_server_count():
    for image in ("example.org/oned:0.9.0", "example.org/oned:0.6.1"):
        zone, observed = asked(image, "0.7.0", "0.8.0", "0.8.0")
        assert plan(zone, observed, NOW).reason == "UpgradeBlocked"


def test_image_tells_while_no_server_does():
    zone, observed = asked(REFUSED)
    silent = replace(observed, reports={})
    step = plan(zone, silent, NOW)
    assert not isinstance(step, ApplyObjects)
    assert (
        build_status(zone, silent, step, NOW).condition("ConfigInSync").reason == "UpgradeBlocked"
    )


def test_image_without_a_version_is_not_held_back():
    zone, observed = asked("example.org/oned:main")
    assert isinstance(plan(zone, observed, NOW), ApplyObjects)


def test_reverting_a_crashing_image_is_allowed_halfway():
    """The crashing image never reported a version, and only running servers count."""
    zone, observed = asked("example.org/oned:0.7.0")
    live = {**observed.objects}
    live["StatefulSet", "zone"] = {
        **live["StatefulSet", "zone"],
        "spec": {
            **live["StatefulSet", "zone"]["spec"],
            "template": {"spec": {"containers": [{"image": "example.org/oned:0.9.0"}]}},
        },
    }
    crashed = build_pod(2, ready=False, trouble="CrashLoopBackOff")
    observed = replace(
        observed,
        objects=live,
        pods=(build_pod(0, revision="old"), build_pod(1, revision="old"), crashed),
        statefulset=ObservedStatefulSet(3, "new", True),
        reports={k: v for k, v in observed.reports.items() if k != "zone-2"},
    )
    assert isinstance(plan(zone, observed, NOW), ApplyObjects)


async def test_paused_zone_with_another_spec_is_not_in_sync():
    world = World()
    world.declare(replicas=3)
    await run(world, 40)
    assert world.is_as_desired()
    world.declare(paused=True, image="oned:2")
    await run(world, 3)
    conditions = {each.type: each for each in world.zone().status.conditions}
    assert conditions["Paused"].status == "True"
    assert conditions["ConfigInSync"].status == "False"
    assert "oned:2" in conditions["ConfigInSync"].message
    world.declare(paused=False)
    await run(world, 20)
    assert world.is_as_desired()


async def test_bad_image_stops_at_one_pod_and_reverting_returns_to_green():
    """A new image that does not run: the roll stops at its first pod."""
    world = World()
    world.declare(replicas=3, image="oned:1")
    await run(world, 40)
    world.bad_images = {"oned:bad"}
    world.declare(image="oned:bad")
    for _ in range(60):
        await world.run_pass()
        world.step()
        assert len(bad_pods(world)) <= 1, "the roll went on past a pod that does not run"
        assert world.leader is not None
    assert len(bad_pods(world)) == 1
    assert world.zone().status.condition("Degraded").status == "True"
    world.declare(image="oned:1")
    await run(world, 60)
    assert world.is_as_desired()


def bad_pods(world):
    return [
        name
        for (kind, name), pod in world.objects.items()
        if kind == "Pod" and pod["image"] in world.bad_images
    ]


async def run(world, passes):
    for _ in range(passes):
        await world.run_pass()
        world.step()
