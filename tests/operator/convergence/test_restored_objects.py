"""Nothing is done again when a backup tool brings objects back without UID, owner and status."""

import contextlib
import copy
import json

import pytest

from onezone_operator import naming
from onezone_operator.config import Allowed
from onezone_operator.errors import Forbidden, OperatorError
from onezone_operator.handlers.memos import RESOURCES_MAX
from onezone_operator.models.memo import NOT_SAVED_LABELS, RESTORED_LABEL
from onezone_operator.models.sealing import Unsealed
from tests.operator.support.operations import SCHEDULE
from tests.operator.support.returning import (
    ESSENTIALS,
    REQUESTS,
    bring_back,
    restore_namespace,
    return_objects,
    save,
)
from tests.operator.support.settling import grown, settle
from tests.operator.support.world import SETTINGS, ZONE, World

RESTORE = {"type": "Restore", "location": "s3://b/zone.bck", "confirm": True}
TASK, BACKUP = (naming.TASK_KIND, "task"), (naming.BACKUP_KIND, "march")


async def run(world, passes=3):
    for _ in range(passes):
        with contextlib.suppress(OperatorError):
            await world.run_pass()
        world.step()


async def save_each_stage(world):
    """Let the requests finish, and return every different way in which they could be saved."""
    stages = []
    for _ in range(120):
        await run(world, 1)
        if (saved := save(world, REQUESTS)) not in stages:
            stages.append(saved)
        if world.is_as_desired():
            return stages
    raise AssertionError(world.zone().status.plan)


async def rolled_back():
    world = await grown(3)
    world.ask("task", **RESTORE)
    await settle(world)
    return world


@pytest.mark.parametrize(
    "spec",
    [
        RESTORE,
        {"type": "HandOver"},
        {"type": "ReplaceServer", "server": "zone-1"},
        {"type": "RecoverQuorum", "confirm": True},
    ],
    ids=lambda spec: spec["type"],
)
async def test_a_task_is_not_repeated_whenever_it_was_saved(spec):
    world = await grown(3)
    if spec["type"] == "RecoverQuorum":
        world.lose_volume("zone-0")
        world.lose_volume("zone-2")
        world.step()
    world.ask("task", **spec)
    stages, result = await save_each_stage(world), world.task("task").status
    before = copy.deepcopy((world.rebuilds, world.members, world.term))
    reasons = []
    for saved in stages:
        bring_back(world, saved)
        await settle(world)
        assert (world.rebuilds, world.members, world.term) == before
        reasons.append(world.task("task").status.outcome.reason)
    assert (len(reasons), reasons[0], reasons[-1]) == (3, "NotRepeated", "Done")
    return_objects(world)
    await settle(world)
    status = world.task("task").status
    assert (status.message, status.completed_at) == (result.message, result.completed_at)


async def test_a_backup_keeps_its_file_and_can_be_restored():
    world = World()  # Unlike in a grown one, the recovery key is still in the cluster.
    world.declare(replicas=1)
    await settle(world)
    world.ask_backup("march")
    stages, result = await save_each_stage(world), world.backups()[0].status
    for saved in stages:
        bring_back(world, saved)
        await settle(world)
        assert world.backups()[0].has_succeeded == (saved is stages[-1])
    assert len(world.taken_from) == 1
    assert world.backups()[0].status.model_copy(update={"conditions": result.conditions}) == result
    world.ask("task", type="Restore", backupRef={"name": "march"}, confirm=True)
    await settle(world)
    assert world.task("task").status.location == result.location


async def test_a_restored_job_cannot_replace_the_file():
    world = await grown(1)
    world.job_failures = 1
    world.ask_backup("march")
    await settle(world)
    for attempt in (1, 2):
        job = world.objects["Job", naming.backup_job_name("march", attempt)]
        pod = job["spec"]["template"]
        assert ("--force" in pod["spec"]["containers"][0]["command"]) == (attempt == 2)
        for manifest in (job, pod):
            assert NOT_SAVED_LABELS.items() <= manifest["metadata"]["labels"].items()


async def test_an_unconfirmed_task_can_still_be_confirmed():
    world = await grown(1)
    world.ask("task", **RESTORE | {"confirm": False})
    await run(world)
    return_objects(world)
    await run(world)
    assert (world.task("task").status.outcome.reason, world.rebuilds) == ("Preview", [])
    world.confirm("task")
    await settle(world)
    assert world.rebuilds == ["zone-0"]


async def test_a_namespace_that_was_saved_during_a_restore_is_rebuilt_at_most_once():
    original = await grown(1)
    original.ask("task", **RESTORE)
    outcomes = set()
    while not original.is_as_desired():
        await run(original, 1)
        world = original.fork()
        restore_namespace(world)
        await settle(world)
        outcomes.add((world.task("task").status.outcome.reason, len(world.rebuilds)))
    assert outcomes == {("NotRepeated", 0), ("Done", 1)}


async def test_a_copy_under_another_name_is_a_new_request():
    world = await rolled_back()
    manifest = save(world)[TASK]
    manifest["metadata"]["labels"] = {RESTORED_LABEL: "drill"}
    bring_back(world, {(naming.TASK_KIND, "again"): manifest})
    await settle(world)
    assert len(world.rebuilds) == 2


@pytest.mark.parametrize(
    "metadata",
    [
        {"labels": {RESTORED_LABEL: "drill"}},
        {"annotations": {naming.MEMO_ANNOTATION: "{"}},
        {
            "annotations": {
                naming.MEMO_ANNOTATION: '{"name":"task","uid":"a","status":{"startedAt":"x"}}'
            }
        },
    ],
)
async def test_a_restored_task_without_a_usable_memo_fails(metadata):
    world = await grown(1)
    world.ask("task", **RESTORE)
    world.objects[TASK]["metadata"] |= metadata
    await settle(world)
    assert (world.task("task").status.outcome.reason, world.rebuilds) == ("NotRepeated", [])


async def test_the_results_of_an_earlier_operator_get_memos_even_while_the_zone_is_paused():
    world = await grown(1)
    world.declare(paused=True)
    for number in range(RESOURCES_MAX + 2):
        world.add_taken(f"old-{number}", "2025-01-01T00:00:00Z")
    await run(world, 2)
    return_objects(world)
    world.declare(paused=False)
    await settle(world)
    assert sorted(world.good_locations()) == sorted(world.stored)
    assert not world.taken_from


@pytest.mark.parametrize("fault", ["file", "storage"])
async def test_a_memo_cannot_name_a_file_that_its_backup_may_not_write(fault):
    world = await grown(1)
    world.ask_backup(
        "march", storage={"s3": {"bucket": "backups", "endpoint": "https://s3.test:9000"}}
    )
    await settle(world)
    return_objects(world)
    if fault == "file":
        annotations = world.objects[BACKUP]["metadata"]["annotations"]
        annotations[naming.MEMO_ANNOTATION] = annotations[naming.MEMO_ANNOTATION].replace(
            "/march-", "/april-"
        )
    else:
        world.reconciler().settings = SETTINGS.model_copy(update={"allowed": Allowed()})
    await run(world)
    status = world.backups()[0].status
    assert (status.outcome.reason, status.location) == ("NotAllowed", None)


async def test_a_refused_memo_is_reported_and_blocks_nothing(monkeypatch):
    world = await grown(3)
    patch, create, warnings = world.patch, world.create, []

    async def refuse(kind, *arguments, **options):
        if kind == naming.TASK_KIND and not options.get("subresource"):
            raise Forbidden("tasks are immutable")
        return await patch(kind, *arguments, **options)

    async def note(manifest, **options):
        if manifest.get("reason") == "MemoRefused":
            warnings.append(manifest["message"])
        return await create(manifest, **options)

    monkeypatch.setattr(world, "patch", refuse)
    monkeypatch.setattr(world, "create", note)
    world.ask("task", type="HandOver")
    await run(world, 14)
    assert world.task("task").has_succeeded
    assert [text.endswith("tasks are immutable") for text in warnings] == [True, True]
    monkeypatch.undo()
    await run(world)
    assert naming.MEMO_ANNOTATION in world.task("task").metadata.annotations


@pytest.mark.parametrize("kinds", [None, ESSENTIALS], ids=["everything", "essentials"])
async def test_a_restored_zone_keeps_what_it_has_done_and_adopts_its_objects(kinds):
    def owned():
        uid = world.zone().metadata.uid
        owners = {
            key: live["metadata"].get("ownerReferences") for key, live in world.objects.items()
        }
        return {
            key for key, references in owners.items() if references and references[0]["uid"] == uid
        }

    world = World()
    source = {"restore": {"location": "s3://b/zone.bck"}}
    world.declare(replicas=3, backup=SCHEDULE, tls={"enabled": True}, bootstrap=source)
    await settle(world)
    live = world.objects[naming.KIND, ZONE]
    live["status"]["usedToken"] = "hash"
    record = Unsealed(uid=live["metadata"]["uid"], left_out=["spec.archive"])
    live["metadata"]["annotations"] |= record.annotations()
    await run(world)
    before = owned()
    for _ in range(2):
        restore_namespace(world, save(world, kinds))
        await settle(world)
    zone = world.zone()
    assert (len(world.rebuilds), len(world.taken_from), owned()) == (1, 1, before)
    assert (zone.status.used_token, zone.unsealed.left_out) == ("hash", ["spec.archive"])
    calls = world.calls
    await run(world)
    assert world.calls == calls


async def test_a_bootstrap_that_was_saved_unfinished_does_not_replace_newer_volumes():
    world = World()
    world.declare(replicas=1, bootstrap={"restore": {"location": "s3://b/zone.bck"}})
    while not world.rebuilds:
        await run(world, 1)
    saved = save(world, ESSENTIALS)
    await settle(world)
    restore_namespace(world, saved)
    await settle(world)
    assert world.rebuilds == ["zone-0"]


async def test_a_saved_onezone_without_secrets_and_volumes_is_a_new_zone():
    original, world = await grown(1), World()
    bring_back(world, save(original, [naming.KIND]))
    await settle(world)
    memo = json.loads(world.zone().metadata.annotations[naming.MEMO_ANNOTATION])
    assert memo["status"]["zoneUUID"] == world.zone().status.zone_uuid
    assert world.zone().status.zone_uuid != original.zone().status.zone_uuid


async def test_a_config_map_of_another_time_empties_no_volume():
    world = await rolled_back()
    saved = save(world)
    world.ask("later", **RESTORE)
    await settle(world)
    restore_namespace(world, saved)
    await settle(world)
    assert [len(disk.put_aside) for disk in world.disks.values()] == [2, 2, 2]


async def test_a_retained_volume_that_missed_a_restore_still_makes_way():
    world = await grown(3)
    policy = {"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Retain"}}
    world.declare(replicas=1, storage=policy)
    await settle(world)
    world.ask("task", **RESTORE)
    await settle(world)
    world.declare(replicas=3)
    await settle(world)
    assert {disk.founded for disk in world.disks.values()} == {world.task("task").uid}
