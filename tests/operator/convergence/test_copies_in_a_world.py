"""A OneZone that was copied from another namespace claims nothing until it is activated."""

import json

import pytest

from onezone_operator import naming
from onezone_operator.fixtures.outage import find_zone_outage
from onezone_operator.plugin.copies import restored_zone
from tests.operator.support.copies import CopiedWorld
from tests.operator.support.settling import settle

STORAGE = {"volume": {"claimName": "backups"}}
EXPOSED = {
    "endpoint": {
        "type": "LoadBalancer",
        "nodePort": 32633,
        "metallb": {"address": "192.0.2.7"},
        "annotations": {"external-dns.alpha.kubernetes.io/hostname": "api.example.org"},
    },
    "console": {"ingress": {"host": "console.example.org"}},
    "oneGate": {"endpoint": "http://gate:5030", "nodePort": 30503},
    "federation": {"nodePort": 32638},
}
CLAIMS = {"32633", "192.0.2.7", "api.example.org", "console.example.org", "30503", "32638"}
DATA = {naming.KIND, "Secret", "PersistentVolumeClaim"}
ONEFLOW = ("StatefulSet", "zone-oneflow")


def claims_in(document):
    text = json.dumps(document)
    return {claim for claim in CLAIMS if f'"{claim}"' in text or f": {claim}" in text}


def claims(world):
    exposing = {"Service", "Ingress"}
    return claims_in([live for (kind, _), live in world.objects.items() if kind in exposing])


async def run(world, passes=20):
    for _ in range(passes):
        await world.run_pass()
        world.step()


async def original(replicas=3, **spec):
    world = CopiedWorld()
    world.declare(replicas=replicas, **EXPOSED, **spec)
    await settle(world)
    assert claims(world) == CLAIMS
    return world


@pytest.mark.parametrize("kinds", [None, DATA], ids=["everything", "only data"])
async def test_copy_is_isolated_then_opened_then_activated(kinds):
    world = await original(oneFlow={"image": "oneflow:1"})
    world.become_copy(kinds)
    world.disks["zone-1"].commit += 1
    await run(world, 25)
    zone = world.zone()
    assert (zone.copy_of, claims(world)) == ("prod/zone", set())
    assert ONEFLOW not in world.objects
    assert not world.objects["EndpointSlice", naming.leader_slice_name("zone")].get("endpoints")
    for name in world.disks:
        assert world.objects["Pod", name]["metadata"]["annotations"][naming.FENCED_ANNOTATION]
    assert "kubectl onezone recover zone -n front" in zone.status.condition("Stalled").message
    assert find_zone_outage(zone).is_final
    budget = world.objects["PodDisruptionBudget", "zone"]["spec"]
    assert budget["unhealthyPodEvictionPolicy"] == "AlwaysAllow"
    calls = world.calls
    await run(world, 3)
    assert world.calls == calls

    world.ask("open", type="RecoverQuorum", confirm=True)
    await settle(world)
    assert (world.rebuilds, world.is_inactive, claims(world)) == (["zone-1"], True, set())
    assert ONEFLOW not in world.objects

    world.is_inactive = False
    await run(world)
    assert (world.zone().copy_of, claims(world)) == ("", CLAIMS)
    assert ONEFLOW in world.objects


async def test_copy_takes_no_backup_even_if_its_mark_is_removed():
    world = await original(1)
    world.become_copy()
    world.declare(backup={"schedule": "* * * * *", "storage": STORAGE})
    await run(world, 12)
    world.ask("open", type="Restore", location="file:///backups/zone/a.bck", confirm=True)
    await settle(world)
    world.put(naming.BACKUP_KIND, "manual", {"spec": {"zoneRef": {"name": "zone"}}})
    del world.objects[naming.KIND, "zone"]["metadata"]["annotations"][naming.COPY_ANNOTATION]
    await run(world, 6)
    assert [backup.is_started for backup in world.backups()] == [False]
    assert (world.is_inactive, claims(world)) == (True, set())


async def test_restore_that_ran_in_the_original_does_not_block_the_copy():
    world = await original(1)
    world.ask("old", type="Restore", location="s3://backups/zone/a.bck", confirm=True)
    for _ in range(20):
        await run(world, 0 if world.rebuilds else 1)
    world.become_copy()
    await run(world, 15)
    assert "belongs to prod/zone" in world.task("old").status.message
    world.ask("open", type="RecoverQuorum", confirm=True)
    await settle(world)
    assert (len(world.rebuilds), world.is_inactive) == (2, True)


async def test_volumes_alone_show_a_copy():
    world = await original(1)
    world.become_copy({naming.KIND, "PersistentVolumeClaim"})
    await run(world)
    assert (world.zone().is_closed_copy, claims(world)) == (True, set())


async def test_opening_waits_for_every_log_unless_a_server_is_named():
    world = await original()
    world.become_copy()
    await run(world)
    del world.objects["Pod", "zone-2"]["status"]["podIP"]
    world.ask("any", type="RecoverQuorum")
    world.ask("named", type="RecoverQuorum", server="zone-1")
    await run(world, 5)
    assert "zone-2 may have a newer log" in world.task("any").status.message
    conditions = world.task("any").status.conditions
    assert ("Reconciling", "True") in {
        (condition.type, condition.status) for condition in conditions
    }
    assert "is rebuilt from zone-1" in world.task("named").status.preview[0]


async def test_running_zone_with_foreign_certificates_or_a_foreign_mark_is_left_alone():
    world = await original()
    mark = json.dumps({"of": "prod/zone", "uid": "another"})
    world.objects[naming.KIND, "zone"]["metadata"].setdefault("annotations", {})[
        naming.COPY_ANNOTATION
    ] = mark
    world.certify_for_original()
    for down in (set(world.disks), {"zone-0", "zone-1"}, set()):
        world.down = down
        for _ in range(3):
            await run(world, 1)
            assert (world.zone().copy_of, claims(world), world.fenced()) == ("", CLAIMS, set())


@pytest.mark.parametrize("inactive", [False, True])
def test_manifest_of_a_restored_copy_claims_nothing(inactive):
    zone = {"metadata": {"name": "zone", "namespace": "front"}, "spec": EXPOSED}
    manifest = restored_zone(zone, "copy", {"backupRef": {"name": "a"}}, inactive=inactive)
    assert claims_in(manifest) == set()
    assert "endpoint" not in manifest["spec"]
