"""Refusals that only a whole reconciliation finds, and the standing of tasks and backups."""

import contextlib
import copy

import pytest

from onezone_operator import naming
from onezone_operator.errors import Forbidden, OperatorError
from onezone_operator.models.status import OneZoneStatus
from tests.operator.support.convergence import converge
from tests.operator.support.standing_facts import IN_FORCE, standing
from tests.operator.support.world import ZONE, World


@pytest.fixture
async def world():
    world = World()
    world.declare(replicas=1)
    await converge(world, 60)
    return world


async def run(world, passes=15):
    for _ in range(passes):
        with contextlib.suppress(OperatorError):
            await world.run_pass()
        world.step()


def status_of(world):
    """The zone's status, which describes its current spec."""
    live = world.objects[naming.KIND, ZONE]
    assert live["status"]["observedGeneration"] == live["metadata"]["generation"]
    return OneZoneStatus.model_validate(live["status"])


async def test_a_spec_that_does_not_parse_is_stalled_until_it_is_corrected(world):
    world.declare(logLevel="of-a-later-release")
    writes = world.writes
    await run(world, 3)
    assert standing(status_of(world)) == ("Stalled", "Unreadable")
    assert "spec.logLevel" in status_of(world).condition("Stalled").message
    assert world.writes == writes + 1
    world.declare(logLevel="info")
    await run(world, 2)
    assert standing(status_of(world)) == IN_FORCE


async def test_a_read_that_is_forbidden_stalls_the_zone(world, monkeypatch):
    async def forbidden(*_, **__):
        raise Forbidden("pods is forbidden")

    monkeypatch.setattr(world, "list_objects", forbidden)
    await run(world, 1)
    assert standing(status_of(world)) == ("Stalled", "Unreadable")


@pytest.mark.parametrize(
    ("spec", "kind", "key"),
    [
        ({"ldap": {"secretRef": {"name": "given"}}}, "Secret", "ldap_auth.conf"),
        ({"outbound": {"caSecretRef": {"name": "given"}}}, "Secret", "ca.crt"),
        ({"hooks": {"configMapRef": {"name": "given"}}}, "ConfigMap", "script"),
        (
            {
                "pods": {
                    "volumes": [
                        {"name": "a", "mountPath": "/mnt/a", "configMap": {"name": "given"}}
                    ]
                }
            },
            "ConfigMap",
            "file",
        ),
        (
            {
                "pods": {
                    "env": [
                        {"name": "A", "valueFrom": {"secretKeyRef": {"name": "given", "key": "a"}}}
                    ]
                }
            },
            "Secret",
            "a",
        ),
    ],
)
async def test_an_optional_mount_that_is_missing_stalls_the_zone(world, spec, kind, key):
    world.declare(**spec)
    await run(world)
    assert standing(status_of(world)) == ("Stalled", "ReferenceMissing")
    world.put(kind, "given", {"data": {key: "eA=="}})
    await run(world, 1)
    assert standing(status_of(world)) == IN_FORCE


async def test_a_join_without_its_token_is_stalled(world):
    world.declare(federation={"tokenSecretRef": {"name": "absent"}})
    await run(world)
    assert standing(status_of(world)) == ("Stalled", "StepFailed")


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ({"type": "HandOver"}, ("Stalled", "Failed")),
        ({"type": "Restore", "archive": {"latest": True}}, ("Stalled", "Preview")),
        ({"type": "Restore", "backupRef": {"name": "no"}, "confirm": True}, ("Stalled", "Waiting")),
        ({"type": "Restore", "location": "s3://bucket/file"}, ("Reconciling", "Preview")),
    ],
)
async def test_tasks(world, spec, expected):
    world.ask("task", **spec)
    await run(world, 3)
    assert standing(world.task("task").status) == expected
    assert standing(status_of(world)) == IN_FORCE


async def test_a_backup_reconciles_until_it_is_taken_and_observes_later_changes(world):
    spec = {"zoneRef": {"name": ZONE}, "storage": {"volume": {"claimName": "backups"}}}
    world.put(naming.BACKUP_KIND, "now", {"spec": spec})
    await run(world, 1)
    assert standing(world.backups()[0].status) == ("Reconciling", "Running")
    await run(world)
    (taken,) = world.backups()
    live = world.objects[naming.BACKUP_KIND, "now"]
    live["spec"]["deletionPolicy"] = "Delete"
    world.touch(live)
    await run(world, 1)
    (changed,) = world.backups()
    assert standing(changed.status) == ("Reconciled", "Done")
    assert changed.status.observed_generation == taken.metadata.generation + 1
    assert changed.status.completed_at == taken.status.completed_at


async def test_the_operator_leaves_the_spec_as_it_was_written(world):
    world.declare(replicas=3, logLevel="debug", tls={"enabled": False})
    before = copy.deepcopy(world.objects[naming.KIND, ZONE])
    await converge(world, 60)
    after = world.objects[naming.KIND, ZONE]
    assert after["spec"] == before["spec"]
    assert after["metadata"]["generation"] == before["metadata"]["generation"]
