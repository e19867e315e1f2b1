"""Builds and reads the roster: the list of the zone's hosts, of which each hypervisor has a copy.

From it, a restored zone learns of the hosts that are newer than its backup. Without it, a VM that
has moved to such a host would seem to have ended. A roster is sealed like a VM's record, so a host
can neither read nor forge one.
"""

from hashlib import sha256
from typing import NamedTuple

import msgspec

from oned.agent.protocol.records import VERSION, Header, header_of
from oned.model import comparison
from oned.model.calls.call import Call
from oned.model.common import sealing
from oned.model.comparison import Source
from oned.model.tables import zone_history
from oned.model.tables.entry import Reader
from oned.resources.hosts.model import Host
from oned.resources.vms.records import envelope
from oned.resources.zone.restores import baseline, former_ids, sources

_PREFIX = "hosts-"


class _Entry(NamedTuple):
    """A hypervisor with its VM_MAD, or a storage host. ``host_id`` is -1 outside the pool."""

    name: str
    hypervisor: str
    host_id: int


class Roster(NamedTuple):
    """A sealed roster. Its ``subject`` changes only with the hosts, and with the zone's history."""

    subject: str
    sealed: str


def build(call: Call, applied: int) -> Roster:
    """Return the roster at the log index ``applied``. It includes hosts that a restore has lost.

    Raises ``Failure`` if this server lacks the zone's key.
    """
    reader = call.reader
    listed = (*sources.Sites(reader).sources.values(), *sources.unregistered(reader))
    entries = {
        _Entry(host.name, host.hypervisor, host.host_id) for host in listed if not host.is_shared
    }
    content = msgspec.json.encode(sorted(entries))
    stamp = baseline.stamp_of(reader, applied)
    subject = _PREFIX + sha256(stamp.history.encode() + content).hexdigest()[:32]
    header = Header(VERSION, subject, stamp)
    return Roster(subject, envelope.encrypt(sealing.zones_key(call), header, content))


def may_replace(reader: Reader, host: str) -> bool:
    """Return True unless the zone was restored, and has yet to read this host's roster."""
    is_compared = sources.COMPARED.get(reader, comparison.host_key(host)) is not None
    return not comparison.was_restored(reader) or (
        is_compared and comparison.source(reader, host) is None
    )


def later_hosts(call: Call, sealed: str) -> list[Source]:
    """Return the hosts in a roster, except those that the pool had at the restored point.

    These may have other names in the roster. An older roster gives none, because its hosts may be
    long gone.

    Raises:
        Unreadable: a newer roster cannot be opened.
    """
    reader = call.reader
    header = header_of(sealed)
    restored = baseline.ROW.get(reader)
    if not (header and restored) or restored.knows(header.stamp, zone_history.read(reader)):
        return []
    if not header.subject.startswith(_PREFIX):
        raise envelope.Unreadable("it is not a roster")
    content = envelope.decrypt(sources.find_cipher(call), sealed, header.subject)
    last_id = former_ids.common_with(reader, header.stamp.history).get(Host.KIND.table, -1)
    hosts = msgspec.json.decode(content, type=list[_Entry])
    return [
        Source(host.name, host.hypervisor) for host in hosts if not 0 <= host.host_id <= last_id
    ]
