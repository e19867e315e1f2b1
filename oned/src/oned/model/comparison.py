"""Stores a restored zone's progress in comparing its database with what its hosts really run.

While the comparison is open, calls that could collide with an unknown VM wait or are refused.

``oned.resources.zone.restores`` does the comparing. The rows are written at every zone level,
because a backup may be of any: a server that does not know them ignores them.
"""

from collections.abc import Collection, Iterator, Sequence
from enum import StrEnum
from hashlib import sha256
from typing import cast

from msgspec import Struct

from oned.agent.protocol import Query
from oned.model.access.callers import SERVER
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure, action_error
from oned.model.calls.json_rows import JsonRows
from oned.model.tables import attributes
from oned.model.tables.entry import Reader
from oned.model.tables.orders import SSH, Target

PREFIX = "RESTORE_"
"""Begins the name of each row."""

BASELINE = f"{PREFIX}BASELINE"

AWAIT_QUERY = "await-comparison"
"""A query that the leader answers once the comparison has ended, or awaits only silent hosts."""

_VMS_PER_ROW = 512
_HOSTS_NAMED = 3


class Standing(StrEnum):
    """The result of the comparison so far, for one VM of the restored database."""

    CONFIRMED = "."
    """The VM matches the database. This also applies in a zone that was never restored."""
    UNSEEN = "u"
    DOUBTED = "d"
    """The VM's host agrees with the database, but another host might also run the VM."""
    RECORDED = "r"
    """The VM's record on shared storage agrees, so only its host has yet to answer."""
    DIFFERS = "x"
    ENDED = "e"
    """It was terminated after the restored point."""

    @property
    def is_undecided(self) -> bool:
        """Whether it is still unknown if the VM matches the database."""
        return self in (Standing.UNSEEN, Standing.DOUBTED, Standing.RECORDED)


class Status(StrEnum):
    """Why a host is not compared yet. Each is compared as soon as it answers."""

    AWAITED = "awaited"
    FENCED = "fenced"
    GIVEN_UP = "given up"
    ADDED = "added"
    """It was added after the restore, and nothing waits for it."""


class Source(Struct, frozen=True, omit_defaults=True):
    """A host or a shared datastore that may have VMs.

    Attributes:
        hypervisor: its VM_MAD; empty for a storage host, which runs no guests.
        cluster_id: -1 if it is unknown.
        is_registered: the zone has or had this host. Otherwise only later data names it.
        is_shared: it is a datastore, and ``name`` is its directory.
        mounted_on: the host that has reported a datastore which is not registered.
        error: why the last survey failed.
    """

    name: str
    hypervisor: str = ""
    host_id: int = -1
    cluster_id: int = -1
    is_registered: bool = True
    is_shared: bool = False
    mounted_on: str = ""
    status: Status = Status.AWAITED
    error: str = ""

    def may_run(self, clusters: Collection[int] | None) -> bool:
        """Return True if this is a hypervisor that may be in one of ``clusters`` (None: in any)."""
        is_member = clusters is None or self.cluster_id < 0 or self.cluster_id in clusters
        return bool(self.hypervisor) and is_member


class Open(Struct, frozen=True):
    """Exists until no host is awaited. Images above ``last_image`` are newer than the restore."""

    last_image: int


OPEN = JsonRows(f"{PREFIX}OPEN", Open)
SOURCES = JsonRows(f"{PREFIX}SOURCE_", Source)
_STANDINGS = JsonRows(f"{PREFIX}VMS_", str)

CLAIMS = JsonRows(f"{PREFIX}ADDRESS_", list[int])
"""The differing VMs that use an address, by ``address_key``. A gateway has a negative number."""

VLAN_CLAIMS = JsonRows(f"{PREFIX}VLAN_", list[int])
"""The differing gateways that use a VLAN or VXLAN ID."""

IMAGE_HOLD = f"{PREFIX}IMAGE_"
"""With an image's ID, names the row that exists while differing VMs use the image."""

LOST_DATASTORES = JsonRows(f"{PREFIX}LOST_DATASTORE_", int)
"""The IDs of datastores that only records name, by the ``host_key`` of their names."""

PRESUMED = JsonRows(f"{PREFIX}PRESUMED_", bool)
"""Marks the VMs that a reclaim has ended only because no host had them. A record revives them."""


def address_key(network_id: int, range_id: int, index: int) -> str:
    """Return the key of a network address in ``CLAIMS``."""
    return f"{network_id}_{range_id}_{index}"


def host_key(name: str) -> str:
    """Return a hash of a host's name as the key of its rows. The name itself may be too long."""
    return sha256(name.encode()).hexdigest()[:24]


def was_restored(reader: Reader) -> bool:
    return attributes.read(reader, BASELINE) is not None


def is_open(reader: Reader) -> bool:
    """Return True while the comparison is in progress."""
    return OPEN.get(reader) is not None


def source(reader: Reader, name: str) -> Source | None:
    """Return the source with this name, or None if it needs no comparison."""
    return SOURCES.get(reader, host_key(name))


def put_source(draft: Draft, host: Source) -> None:
    """Store a source's state in the draft."""
    SOURCES.put(draft, host_key(host.name), host)


def sources(reader: Reader) -> list[Source]:
    """Return the hosts and shared datastores that have yet to be compared, sorted by name."""
    return sorted(SOURCES.values(reader), key=lambda host: host.name)


def awaited(reader: Reader) -> list[Source]:
    """Return the sources that the comparison still waits for, sorted by name."""
    return [host for host in sources(reader) if host.status is Status.AWAITED]


def is_at_rest(reader: Reader) -> bool:
    """Return True if the comparison is not open, or is stalled.

    It is stalled if at least one source is awaited, and all awaited sources have failed to answer.
    """
    if not is_open(reader):
        return True
    hosts = awaited(reader)
    return bool(hosts) and all(host.error for host in hosts)


def holds_orders(reader: Reader, name: str) -> bool:
    """Return True if the host ``name`` must be compared before it is sent any work for VMs."""
    host = source(reader, name)
    return host is not None and host.status in (Status.AWAITED, Status.FENCED)


def standing(reader: Reader, vm_id: int) -> Standing:
    """Return a VM's standing, which is CONFIRMED if none is stored."""
    key, offset = divmod(vm_id, _VMS_PER_ROW)
    letters = _STANDINGS.get(reader, key)
    return Standing(letters[offset]) if letters else Standing.CONFIRMED


def drafted_standing(draft: Draft, vm_id: int) -> Standing:
    """Return a VM's standing, taking the draft's writes into account."""
    key, offset = divmod(vm_id, _VMS_PER_ROW)
    letters = _STANDINGS.drafted(draft, key)
    return Standing(letters[offset]) if letters else Standing.CONFIRMED


def unconfirmed(reader: Reader) -> Iterator[tuple[int, Standing]]:
    """Yield the ID and standing of each VM that is not confirmed."""
    for key in sorted(map(int, _STANDINGS.keys(reader))):
        for offset, letter in enumerate(_STANDINGS.get(reader, key) or ""):
            if letter != Standing.CONFIRMED:
                yield key * _VMS_PER_ROW + offset, Standing(letter)


def set_standing(draft: Draft, vm_id: int, new: Standing) -> None:
    """Store a VM's standing in the draft.

    Each VM is one letter in a shared row, so that confirming many VMs takes few writes.
    """
    key, offset = divmod(vm_id, _VMS_PER_ROW)
    all_confirmed = Standing.CONFIRMED * _VMS_PER_ROW
    letters = _STANDINGS.drafted(draft, key) or all_confirmed
    letters = letters[:offset] + new + letters[offset + 1 :]
    _STANDINGS.put(draft, key, None if letters == all_confirmed else letters)


def may_write_record(reader: Reader, vm_id: int, hostname: str) -> bool:
    """Return True if a VM's record on the host ``hostname`` may be overwritten.

    For a confirmed VM, the host must not be an awaited or fenced source. For an undecided VM, the
    comparison must have ended, and the host must not be a source at all. The comparison still needs
    all other records.
    """
    current = standing(reader, vm_id)
    if current is Standing.CONFIRMED:
        return not holds_orders(reader, hostname)
    is_excused = current.is_undecided and not is_open(reader)
    return is_excused and source(reader, hostname) is None


def wait_for_answers(call: Call) -> None:
    """Suspend a client's write call while the comparison is open, until it ends or stalls.

    The call's handler is aborted by an exception, and runs again after the wait. This function then
    returns normally. Reads, dry runs and the server's own calls never wait.
    """
    if call.author is not SERVER and is_open(call.reader):
        call.reader.ask(Target(SSH, ""), cast("Query", {"query": AWAIT_QUERY}))


def describe_wait(hosts: Sequence[Source]) -> str:
    """Return a message that names the awaited ``hosts`` and the command that ends the wait.

    Without hosts, the message only advises to try again shortly.
    """
    if not hosts:
        return "The restored zone is finishing the comparison with its hosts: try again shortly"
    names = ", ".join(host.name for host in hosts[:_HOSTS_NAMED])
    if len(hosts) > _HOSTS_NAMED:
        names += f" and {len(hosts) - _HOSTS_NAMED} more"
    return (
        f"The restored zone waits for an answer from {names}. If a host is off for good, an"
        f" administrator ends the wait with: onezone reclaim --give-up {hosts[0].name}"
    )


def refusal(call: Call, risk: str, hosts: Sequence[Source]) -> Failure:
    """Return the failure that refuses a call: the text ``risk``, and the awaited ``hosts``.

    While the comparison is open, a client's call is first suspended and run again, so it is refused
    only if waiting did not help.
    """
    wait_for_answers(call)
    return action_error(f"{risk}. {describe_wait(hosts)}")
