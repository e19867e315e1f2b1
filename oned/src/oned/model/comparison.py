"""How far a restored zone has compared itself with its hosts, and what it refuses meanwhile.

``oned.resources.zone.restores`` compares. The rows are written at every zone level, because a
backup may be of any: a server that does not know them ignores them.
"""

from __future__ import annotations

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
"""The leader answers it once the comparison has ended, or waits only for silent hosts."""

_VMS_PER_ROW = 512
_HOSTS_NAMED = 3


class Standing(StrEnum):
    """What the comparison knows of a VM of the restored database."""

    CONFIRMED = "."
    """It is as the database has it. So is every VM of a zone that was never restored."""
    UNSEEN = "u"
    DOUBTED = "d"
    """Its home agrees, but that does not prove that no other host runs it."""
    RECORDED = "r"
    """Its record on shared storage agrees, so only its home has yet to answer."""
    DIFFERS = "x"
    ENDED = "e"
    """It was terminated after the restored point."""

    @property
    def is_undecided(self) -> bool:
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
        """Whether it could run a guest that needs one of these clusters; None stands for any."""
        is_member = clusters is None or self.cluster_id < 0 or self.cluster_id in clusters
        return bool(self.hypervisor) and is_member


class Open(Struct, frozen=True):
    """Exists until no host is awaited. Images above ``last_image`` are newer than the restore."""

    last_image: int


OPEN = JsonRows(f"{PREFIX}OPEN", Open)
SOURCES = JsonRows(f"{PREFIX}SOURCE_", Source)
_STANDINGS = JsonRows(f"{PREFIX}VMS_", str)

CLAIMS = JsonRows(f"{PREFIX}ADDRESS_", list[int])
"""The differing VMs that use an address, by ``address_key``."""

IMAGE_HOLD = f"{PREFIX}IMAGE_"
"""With an image's ID, names the row that exists while differing VMs use the image."""

LOST_DATASTORES = JsonRows(f"{PREFIX}LOST_DATASTORE_", int)
"""The IDs of datastores that only records name, by the ``host_key`` of their names."""


def address_key(network_id: int, range_id: int, index: int) -> str:
    return f"{network_id}_{range_id}_{index}"


def host_key(name: str) -> str:
    """Return the key of a host's rows. Its name may be too long for one."""
    return sha256(name.encode()).hexdigest()[:24]


def was_restored(reader: Reader) -> bool:
    return attributes.read(reader, BASELINE) is not None


def is_open(reader: Reader) -> bool:
    return OPEN.get(reader) is not None


def source(reader: Reader, name: str) -> Source | None:
    return SOURCES.get(reader, host_key(name))


def put_source(draft: Draft, host: Source) -> None:
    SOURCES.put(draft, host_key(host.name), host)


def sources(reader: Reader) -> list[Source]:
    """Return the hosts that are not compared, sorted by name."""
    return sorted(SOURCES.values(reader), key=lambda host: host.name)


def awaited(reader: Reader) -> list[Source]:
    """Return the hosts that are neither compared, fenced nor given up."""
    return [host for host in sources(reader) if host.status is Status.AWAITED]


def is_at_rest(reader: Reader) -> bool:
    """Whether the comparison has ended, or each source that it awaits has failed to answer."""
    if not is_open(reader):
        return True
    hosts = awaited(reader)
    return bool(hosts) and all(host.error for host in hosts)


def holds_orders(reader: Reader, name: str) -> bool:
    """Whether a host must be compared before it gets orders for VMs."""
    host = source(reader, name)
    return host is not None and host.status in (Status.AWAITED, Status.FENCED)


def standing(reader: Reader, vm_id: int) -> Standing:
    key, offset = divmod(vm_id, _VMS_PER_ROW)
    letters = _STANDINGS.get(reader, key)
    return Standing(letters[offset]) if letters else Standing.CONFIRMED


def drafted_standing(draft: Draft, vm_id: int) -> Standing:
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
    """Store a VM's standing as one letter, so that VMs which agree share their writes."""
    key, offset = divmod(vm_id, _VMS_PER_ROW)
    all_confirmed = Standing.CONFIRMED * _VMS_PER_ROW
    letters = _STANDINGS.drafted(draft, key) or all_confirmed
    letters = letters[:offset] + new + letters[offset + 1 :]
    _STANDINGS.put(draft, key, None if letters == all_confirmed else letters)


def may_write_record(reader: Reader, vm_id: int, hostname: str) -> bool:
    """Whether a VM's record on a host may be replaced: the comparison needs it no more."""
    current = standing(reader, vm_id)
    if current is Standing.CONFIRMED:
        return not holds_orders(reader, hostname)
    is_excused = current.is_undecided and not is_open(reader)
    return is_excused and source(reader, hostname) is None


def wait_for_answers(call: Call) -> None:
    """Delay a client's call while hosts are being compared. The call is then decided again."""
    if call.author is not SERVER and is_open(call.reader):
        call.reader.ask(Target(SSH, ""), cast("Query", {"query": AWAIT_QUERY}))


def describe_wait(hosts: Sequence[Source]) -> str:
    """Say what the zone waits for, and which command ends the wait."""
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
    """Wait for the hosts that answer, and then return the failure for what is still at risk."""
    wait_for_answers(call)
    return action_error(f"{risk}. {describe_wait(hosts)}")


def require_compared(call: Call, clusters: Collection[int], risk: str) -> None:
    """Raise ``Failure`` while a hypervisor of one of these clusters is awaited."""
    if is_open(call.reader):
        hosts = [host for host in awaited(call.reader) if host.may_run(clusters)]
        if hosts:
            raise refusal(call, risk, hosts)
