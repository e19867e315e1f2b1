"""Places a reclaimed VM on its hosts, and ends the operation that its record was written in.

The ``Intake`` holds the VM, the draft, and the obstacles that prevent the change.
"""

import json
from collections.abc import Sequence

from oned.agent.protocol import CHECKPOINT
from oned.model.access.callers import ONEADMIN
from oned.model.pools import objects
from oned.model.tables import attributes
from oned.model.vm_states import State
from oned.resources.clusters import DEFAULT, Cluster
from oned.resources.hosts.model import Host
from oned.resources.hosts.records import LEFTOVERS
from oned.resources.vms.capacity import vnc_ports
from oned.resources.vms.guest import guest_commands
from oned.resources.vms.lifecycle import engine, store
from oned.resources.vms.lifecycle.declaration import ABORT, KINDS, create
from oned.resources.vms.lifecycle.placements import PLACEMENTS, Placement, Role
from oned.resources.vms.lifecycle.run import OpenOperation, Run
from oned.resources.vms.operations.redeploy import DeployStopped, DeployUndeployed
from oned.resources.vms.operations.undeploy import Stop, Undeploy
from oned.resources.zone.reclaiming.intake import Intake
from oned.resources.zone.restores import sources
from oned.resources.zone.restores.sightings import Sighting, is_detached

_NOT_RECORDED = ("backup", "backup-restore", "disk-saveas", "exec", "exec-cancel")
"""Operations that need an image or a row which no record has. They change no placement."""

_RETURNS = (DeployStopped.KIND.name, DeployUndeployed.KIND.name)

_HANDOVER_STEPS = ("send", "recall", "probe", "load", "unload")
"""In these steps of a migration, the target may already have the domain."""


def locate(intake: Intake) -> list[Placement]:
    """Return the record's placements, with this zone's host IDs and new serial numbers (epochs).

    This also reserves their console ports, and updates the VM's history record. A missing host or
    datastore is an obstacle, except that a retired placement on a missing host is left out.
    """
    placements = []
    for recorded in intake.record.placements:
        epoch = intake.draft.new_id(PLACEMENTS.name)
        if recorded.is_stored:
            cluster_id = _cluster_id(intake, recorded.cluster_id)
            place = recorded._replace(host_id=-2 - epoch, cluster_id=cluster_id)
        elif host := _find_host(intake, recorded.host_id, recorded.hostname):
            place = recorded._replace(
                host_id=host.oid, hostname=host.name, cluster_id=host.cluster_id
            )
            _take_port(intake, place)
        elif recorded.role == Role.RETIRED:
            intake.note(f"its former host {recorded.hostname} is unknown, and is not cleaned up")
            continue
        else:
            driver = recorded.vm_mad
            intake.block(
                f"add its host: onehost create {recorded.hostname} -i {driver} -v {driver}"
            )
            place = recorded
        intake.require_datastore(place.ds_id)
        placements.append(place._replace(epoch=epoch))
    if stay := intake.vm.record:
        if host := _find_host(intake, stay.hid, stay.hostname):
            stay.hid = host.oid
            stay.hostname = host.name
            stay.cid = host.cluster_id
        else:
            stay.hid = -1
            stay.cid = _cluster_id(intake, stay.cid)
    return placements


def _find_host(intake: Intake, oid: int, name: str) -> Host | None:
    """Find a host by its name, which is its address, or else by its ID if it was renamed."""
    named = objects.named(intake.call.reader, Host.KIND, intake.reference(Host, oid).name or name)
    return intake.same(Host, oid) if named is None else intake.call.view(Host, named)


def _cluster_id(intake: Intake, oid: int) -> int:
    """Return this zone's ID for a recorded cluster, or the default cluster's if it is missing."""
    cluster = intake.find(Cluster, oid)
    return cluster.oid if cluster else DEFAULT


def _take_port(intake: Intake, place: Placement) -> None:
    """Reserve a placement's console port, if it has one. Add an obstacle if another VM holds it."""
    if not place.port:
        return
    name = vnc_ports.row_name(place.host_id, place.port)
    row = intake.draft.get(attributes.ROWS, name)
    if row and (holder := int(row.body.split()[0])) != place.vm:
        intake.block(
            f"VM {holder} has its console port {place.port} on {place.hostname}: migrate or"
            " undeploy that VM",
            [holder],
        )
    body = intake.record.port_holder.removesuffix(vnc_ports.UNKNOWN)
    is_own = body.partition(" ")[0] == str(place.vm)
    intake.draft.put(attributes.ROWS, attributes.Attribute(name, body if is_own else str(place.vm)))


def book(intake: Intake, placements: list[Placement], sightings: Sequence[Sighting]) -> None:
    """Store the placements, even beyond a host's capacity, and recover the recorded operation.

    If the VM's state is uncertain and no operation remains open, an inspection starts where the
    state allows one. A guest that runs on a host which would be cleaned up is an obstacle.
    """
    draft = intake.draft
    vm = intake.vm
    running_on = {
        sighting.source.name
        for sighting in sightings
        if sighting.domain and not sighting.domain["halted"]
    }
    run = Run(draft, vm)
    with store.saving(run), engine.transition(run, f"reclaimed by {intake.call.caller.uname}"):
        run.book(placements)
        for place in placements:
            draft.delete(LEFTOVERS, place.host_id, vm.oid)
            if place.role == Role.RETIRED:
                run.continue_retirement(place, json.loads(place.remaining or "[]"))
        if operation := intake.record.operation:
            if not running_on and (files := _moved_files(intake, sightings)):
                _complete_move(intake, run, operation, files)
            elif _has_left_storage(run, operation, sightings):
                _continue_return(intake, run, operation)
            else:
                _recover(intake, run, operation, running_on)
        has_domain = any(sighting.domain for sighting in sightings)
        is_unsure = operation is not None or has_domain != (run.state is State.RUNNING)
        if is_unsure and run.open is None and (inspection := create("inspect")).may_begin(run):
            engine.impose(run, inspection)
    for place in run.placements:
        if place.role == Role.RETIRED and not place.is_stored and place.hostname in running_on:
            _block_stray(intake, place)


def _moved_files(intake: Intake, sightings: Sequence[Sighting]) -> list[str]:
    """Return the names of the VM's files if an interrupted move has fully transferred them.

    That is so if the target directory is complete, and the VM's directory was not found at the
    origin. Otherwise the list is empty.
    """
    directories = {
        place.role: directory
        for place in intake.record.placements
        for sighting in sightings
        if (directory := sighting.directory_of(place)) and not is_detached(directory)
    }
    target = directories.get(Role.TARGET)
    if target is None or target["is_incoming"] or Role.HOME in directories:
        return []
    return target["files"]


def _complete_move(intake: Intake, run: Run, operation: OpenOperation, files: list[str]) -> None:
    """Complete a stop or undeploy whose files have arrived, since aborting would delete the last
    copy.

    For another operation, or if the origin has not answered, add an obstacle instead.
    """
    run.open = _renewed(run, operation)
    move = engine.operation_of(run)
    home = run.placement(Role.HOME)
    if isinstance(move, Stop | Undeploy) and sources.has_compared(intake.call, home):
        intake.note(f"its operation {operation.kind} has ended: the storage host has its files")
        engine.conclude(run, move.complete(run, has_checkpoint=CHECKPOINT in files), move)
    else:
        _block_without_origin(intake, operation, home)


def _block_without_origin(intake: Intake, operation: OpenOperation, origin: Placement) -> None:
    """Add the obstacle that the VM's files were not found where an interrupted copy began."""
    intake.block(
        f"its files were only found at the target of its operation {operation.kind}. Bring"
        f" {origin.hostname} back, or copy its directory there"
    )


def _has_left_storage(run: Run, operation: OpenOperation, sightings: Sequence[Sighting]) -> bool:
    """Return True if the resume of a stopped or undeployed VM can no longer be aborted safely.

    That is so if the host has loaded its guest, or has the only known copy of its files.
    """
    if operation.kind not in _RETURNS or operation.step not in ("fetch", "load"):
        return False
    home = run.placement(Role.HOME)
    stored = run.placement(Role.SOURCE)
    if any(sighting.domain and sighting.is_on(home) for sighting in sightings):
        return operation.step == "load"
    return (
        bool(stored.directory)
        and not run.state.is_failure
        and not any(sighting.directory_of(stored) for sighting in sightings)
        and any(sighting.directory_of(home) for sighting in sightings)
    )


def _continue_return(intake: Intake, run: Run, operation: OpenOperation) -> None:
    """Reopen a VM's interrupted resume, and order the step that follows the copy of its files.

    If that copy may be incomplete, and the storage host has not answered, add an obstacle instead.
    """
    stored = run.placement(Role.SOURCE)
    if operation.step == "fetch" and not sources.has_compared(intake.call, stored):
        _block_without_origin(intake, operation, stored)
        return
    run.open = _renewed(run, operation)
    move = engine.operation_of(run)
    assert isinstance(move, DeployStopped | DeployUndeployed)
    intake.note(f"its interrupted operation {operation.kind} continues: its host has its files")
    engine.conclude(run, move.arrive(run), move)


def _recover(intake: Intake, run: Run, operation: OpenOperation, running_on: set[str]) -> None:
    """End the recorded operation as ``onevm recover`` does, according to what its host finds.

    It counts as failed, unless a migrating guest already runs on its target. Repeating its step
    instead could stop a guest, or revert a disk a second time. An unknown operation or an
    unexpected guest is an obstacle.

    An operation that is hidden, or cannot continue from a record, is dropped instead. Any other
    stays open if the VM is in a failure state.
    """
    vm = run.vm
    kind = operation.kind
    if kind not in KINDS:
        intake.block(f"upgrade the servers: they do not know its operation {kind}")
    elif kind in _NOT_RECORDED:
        vm.state, vm.lcm_state = State[operation.began_in].value
        text = f"its operation {kind} was interrupted, and must be repeated"
        intake.note(text)
        run.error(f"Reclaimed after a restore: {text}")
        if kind.startswith("exec"):
            guest_commands.fail(run.draft, vm, "The zone was restored")
        run.open = operation
        cleanup = engine.operation_of(run).afterwards(ABORT)  # It thaws a guest after a backup.
        run.open = None
        if cleanup:
            engine.impose(run, cleanup)
    elif not KINDS[kind].KIND.is_hidden:
        run.open = _renewed(run, operation)
        target = run.placement(Role.TARGET) if run.has(Role.TARGET) else None
        has_arrived = bool(target and run.spans_hosts and target.hostname in running_on)
        if target and has_arrived and operation.step not in _HANDOVER_STEPS:
            _block_stray(intake, target)
        elif not run.state.is_failure:
            intake.note(f"its interrupted operation {kind} ends as its host finds it")
            engine.recover(run, success=has_arrived)


def _renewed(run: Run, operation: OpenOperation) -> OpenOperation:
    """Return a copy of ``operation`` with a new ID, and with oneadmin as its caller.

    The original caller's ID may be another user's by now. If ``operation`` has interrupted another
    one that cannot continue from a record, such as a backup, the copy no longer refers to that one.
    """
    interrupted = operation.interrupted
    if interrupted and OpenOperation(*json.loads(interrupted)).kind in _NOT_RECORDED:
        interrupted = ""
    return operation._replace(
        id=run.draft.new_id(store.OPERATIONS.name),
        uid=ONEADMIN,
        gid=ONEADMIN,
        interrupted=interrupted,
    )


def _block_stray(intake: Intake, place: Placement) -> None:
    """Add the obstacle that a guest runs at ``place``, where reclaiming would destroy it."""
    intake.block(
        f"its guest runs on {place.hostname}, which its record would clean up. If that guest is"
        f" a stale copy, end it there: virsh destroy one-{place.vm}"
    )
