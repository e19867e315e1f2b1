"""Chooses the version of a differing VM that a restored database can safely take.

A ``Difference`` has the newest record, and what each host has of the VM. If no version is safe,
``Blocked`` tells the administrator what to do.
"""

from msgspec.structs import replace

from oned.model import comparison
from oned.model.calls.call import Call
from oned.model.common import sealing
from oned.model.vm_states import State
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import Host
from oned.resources.vms.capacity import vnc_ports
from oned.resources.vms.model import Vm
from oned.resources.vms.records import building
from oned.resources.vms.records.model import VmRecord, subject_of
from oned.resources.zone.reclaiming.intake import Blocked, Obstacle
from oned.resources.zone.restores import contrast
from oned.resources.zone.restores.differences import Difference, Kind


def choose_record(call: Call, difference: Difference, *, is_forced: bool) -> VmRecord | None:
    """Return the record that is to replace the database's version, or None if the VM has ended.

    ``is_forced`` accepts a record although its host has other disks, snapshots or NICs.

    Raises:
        Blocked: no version is known to be the right one.
    """
    oid = difference.vm
    record = difference.record
    stored = call.peek(Vm, difference.vm)

    def blocked(text: str) -> Blocked:
        """Build the exception for this VM, with ``text`` as its one obstacle."""
        return Blocked(oid, Obstacle(text))

    if difference.is_managed and not (stored and stored.lifecycle_state.exists):
        if difference.running_on:
            raise blocked(_without_record(difference, is_managed=False))
        return None
    if difference.kind is Kind.ENDED:
        if difference.running_on:
            raise blocked(f"end its guest with 'onevm terminate {oid}', or {_dismissal(oid)}")
        if not difference.is_terminated:
            _check_key(call, difference)
            _check_compared(call, difference, None)
        return None
    if difference.kind is Kind.MISSING:
        raise blocked(
            "bring back the hosts and datastores that are not compared. If it is lost with them:"
            f" onevm unlock {oid}; onevm recover --delete-db {oid}"
        )
    if record is None and _is_unreadable(difference):
        _check_key(call, difference)
    if record is None and stored and difference.kind is Kind.MOVED:
        record = _follow_guest(call, stored, difference) or _follow_files(call, stored, difference)
    if record is None or (stored and record.subject != subject_of(stored)):
        raise blocked(_without_record(difference, is_managed=difference.is_managed))
    for sighting in difference.sightings:
        if sighting.domain and not any(map(sighting.is_on, record.placements)):
            raise blocked(
                f"its newest record does not place it on {sighting.source.name}. If the guest"
                f" there is a stale copy, end it: virsh destroy one-{oid}"
            )
    if difference.record and difference.conflicts and not is_forced:
        raise blocked(
            "its host differs from its newest record. To take the record in anyway, and leave the"
            f" rest unmanaged: onezone reclaim --vm {oid} --force"
        )
    _check_compared(call, difference, record)
    return record


def _check_key(call: Call, difference: Difference) -> None:
    """Raise ``Blocked`` if the leader lacks the key that opens records and the lists of hosts."""
    if not (sealing.is_zones_key(call.reader, None) or sealing.find_key(call)):
        advice = (
            "the leader lacks the zone's one_key. 'oned check' there says how to get it. The zone"
            " then reads the records again within seconds"
        )
        raise Blocked(difference.vm, Obstacle(advice))


def _check_compared(call: Call, difference: Difference, record: VmRecord | None) -> None:
    """Raise ``Blocked`` while a host or datastore that may have a newer record has not answered.

    If the guest runs at the record's only placement, just that host and datastore must have
    answered.
    """
    awaited = comparison.awaited(call.reader) if comparison.is_open(call.reader) else []
    home = record.home if record and len(record.placements) == 1 else None
    if home and any(seen.domain and seen.is_on(home) for seen in difference.sightings):
        datastore = call.peek(Datastore, home.ds_id)
        own = (home.hostname, datastore.base_path if datastore else "")
        awaited = [source for source in awaited if source.name in own]
    if awaited:
        raise Blocked(difference.vm, Obstacle(comparison.describe_wait(awaited)))


def _follow_guest(call: Call, vm: Vm, difference: Difference) -> VmRecord | None:
    """Build a record that places the database's VM on the host where its guest was found.

    Returns None unless the VM has no operation, and exactly one guest, which runs with unchanged
    disks and NICs.
    """
    guests = [sighting for sighting in difference.sightings if sighting.domain]
    record = building.of(call, vm, applied=0)
    version = contrast.Version.of(record)
    home = record.home
    if len(guests) != 1 or home is None or home.is_stored or home.booking or version.activity:
        return None
    host = call.peek(Host, guests[0].source.host_id)
    domain = guests[0].domain
    if host is None or domain is None or domain["halted"]:
        return None
    datastore = call.view(Datastore, home.ds_id)
    path = f"{datastore.base_path}/{vm.oid}"
    directories = [
        directory
        for sighting in difference.sightings
        if sighting.domain or sighting.source.is_shared
        for directory in sighting.directories
    ]
    # A difference does not list a shared directory that agreed before the guest was found.
    has_files = directories or datastore.backend.shares_directories
    if not has_files or any(contrast.of_domain(version, domain)):
        return None
    for directory in directories:
        is_home = directory["path"] == path and not directory["is_incoming"]
        if not is_home or any(contrast.of_directory(version, directory, is_imported=False)):
            return None
    port = next(iter(domain["ports"]), home.port) if home.port else 0
    home = home._replace(host_id=host.oid, hostname=host.name, vm_mad=host.vm_mad, port=port)
    moved = version.vm
    moved.state, moved.lcm_state = State.RUNNING.value
    moved.record = home.record(call.now)
    moved.record.rstime = call.now
    moved.lock = difference.former_lock
    vnc_ports.show(moved, port)
    return replace(record, body=moved.body(), placements=(home,), operation=None)


def _follow_files(call: Call, vm: Vm, difference: Difference) -> VmRecord | None:
    """Build a record from the database for a VM whose files a stop or undeploy was moving.

    Returns None if no such move was under way, or the hosts contradict the database.
    """
    record = building.of(call, vm, applied=0)
    version = contrast.Version.of(record)
    if version.storing_to is None or difference.conflicts:
        return None
    version.vm.lock = difference.former_lock
    return replace(record, body=version.vm.body())


def _is_unreadable(difference: Difference) -> bool:
    """Return True if a source has a record of the VM that could not be opened."""
    return any(sighting.unreadable for sighting in difference.sightings)


def _without_record(difference: Difference, *, is_managed: bool) -> str:
    """Return the advice for an administrator about a VM that has no usable record.

    ``is_managed`` says whether the VM exists in the database.
    """
    text = "no record describes it as it is."
    if _is_unreadable(difference):
        text += (
            " If one_key was replaced after the restored point, give the servers that key too"
            " ('onezone adopt-key'). After a change of the key, repeat this command in a few"
            " seconds. Go on only if no key opens the record."
        )
    if is_managed:
        return f"{text} Check it on its hosts, and then {_dismissal(difference.vm)}"
    return (
        f"{text} Copy its disks into images, and remove its guest and its directory. Or leave it"
        f" unmanaged, with its addresses on hold: onezone reclaim --vm {difference.vm} --dismiss"
    )


def _dismissal(oid: int) -> str:
    """Return the advice on how to keep the database's version of a VM."""
    return f"keep the database's version: onezone reclaim --vm {oid} --dismiss"
