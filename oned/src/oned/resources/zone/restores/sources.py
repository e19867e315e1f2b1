"""Tracks the sources, hosts and shared datastores, that a restored zone compares itself with.

The zone surveys each source for VMs. A source is stored as awaited until it has answered, and then
as *compared*. An *unregistered* one is missing from the restored database.
"""

from collections.abc import Iterable

from msgspec.structs import replace

from oned.agent.protocol.records import Survey
from oned.model import comparison
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.json_rows import JsonRows
from oned.model.common import sealing
from oned.model.comparison import Open, Source, Status, host_key
from oned.model.pools import xml
from oned.model.pools.encryption import AttributeCipher
from oned.model.tables import counters, rows
from oned.model.tables.entry import Reader
from oned.model.tables.orders import DUMMY, SSH
from oned.resources.datastores import Datastore
from oned.resources.hosts import fences, outlines
from oned.resources.images import Image
from oned.resources.vms.lifecycle.placements import Placement
from oned.resources.vms.records.model import VmRecord
from oned.resources.zone.restores import copies

ERROR_LENGTH = 300

COMPARED = JsonRows(f"{comparison.PREFIX}COMPARED_", Source)
"""The sources that have answered since the last restore, by ``host_key``."""

_HOSTS = rows.loose("host_pool", "SELECT oid, body FROM host_pool ORDER BY oid")
_DATASTORES = rows.loose("datastore_pool", "SELECT body FROM datastore_pool ORDER BY oid")


def host_outlines(reader: Reader) -> dict[int, outlines.Outline]:
    """Return a summary of each host, with its name, driver, cluster and VMs, by ID."""
    return {int(oid or 0): outlines.parse(str(body)) for oid, body in reader.rows(*_HOSTS())}


class Sites:
    """Where the VMs of a database can be.

    Attributes:
        sources: its hypervisors, storage hosts and shared datastores, by name.
        readers: the hosts that should have a shared datastore mounted, by its directory.
    """

    def __init__(self, reader: Reader) -> None:
        """Read the hosts and datastores, and list the sources and directories to survey."""
        hypervisors = [
            Source(host.name, host.vm_mad, oid, host.cluster_id)
            for oid, host in host_outlines(reader).items()
            if host.target and host.target.driver == SSH
        ]
        self.sources = {host.name: host for host in hypervisors}
        self.readers: dict[str, list[str]] = {}
        self._local: list[str] = []
        self._skipped: list[str] = []
        for (body,) in reader.rows(*_DATASTORES()) if hypervisors else ():
            self._add(Datastore.parse(str(body)), hypervisors)

    def _add(self, datastore: Datastore, hypervisors: list[Source]) -> None:
        """Classify a datastore's directory as shared, local or skipped, and add its sources.

        A shared datastore is a source itself. A local one adds its storage hosts.
        """
        path = datastore.base_path
        if datastore.is_dummy or datastore.is_backup or datastore.read_only:
            self._skipped.append(path)
        elif datastore.backend.shares_directories:
            members = [host.name for host in hypervisors if host.cluster_id in datastore.clusters]
            if readers := [*datastore.bridges, *members]:
                self._skipped.append(path)
                self.readers[path] = readers
                self.sources[path] = Source(path, is_shared=True)
        else:
            self._local.append(path)
            for name in datastore.bridges:
                self.sources.setdefault(name, Source(name))

    def query(self, source: Source, root: str) -> Survey:
        """Build the query for a survey's first page. ``root`` is DATASTORE_LOCATION."""
        return Survey(
            query="survey-vms",
            root="" if source.is_shared else root,
            local=[] if source.is_shared else self._local,
            shared=[source.name] if source.is_shared else [],
            skipped=[] if source.is_shared else self._skipped,
            with_domains=bool(source.hypervisor),
            after="",
        )


def find_cipher(call: Call) -> AttributeCipher | None:
    """Return the cipher for what sources keep: the zone's keys, or else this server's key file.

    The zone may have switched to that file's key after the backup.
    """
    return sealing.find_key(call) or call.reader.observed.key_file()


def begin(draft: Draft, later_hosts: Iterable[Source]) -> bool:
    """Store every source as awaited, discarding earlier progress. Return True if there is any.

    ``later_hosts`` are the hosts that a later copy of the database has.
    """
    reader = draft.call.reader
    for source in (*comparison.sources(reader), *COMPARED.values(reader)):
        COMPARED.put(draft, host_key(source.name), None)
        comparison.SOURCES.put(draft, host_key(source.name), None)
    comparison.OPEN.put(draft, "", None)
    for source in Sites(reader).sources.values():
        _await(draft, source)
    added = [host for host in later_hosts if outlines.load(reader, host.host_id) is None]
    for source in (*added, *unregistered(reader)):
        await_unregistered(draft, source)
    return comparison.OPEN.drafted(draft) is not None


def unregistered(reader: Reader) -> list[Source]:
    """Return the awaited or compared sources that the restored database does not have."""
    listed = (*comparison.sources(reader), *COMPARED.values(reader))
    return [source for source in listed if not source.is_registered]


def _await(draft: Draft, source: Source) -> None:
    """Store a source as awaited, and open the comparison if it is not open."""
    comparison.put_source(draft, replace(source, status=Status.AWAITED, error=""))
    if comparison.OPEN.drafted(draft) is None:
        last_image = counters.last_oid(draft.call.reader, Image.KIND.table)
        comparison.OPEN.put(draft, "", Open(last_image))


def await_unregistered(draft: Draft, source: Source) -> None:
    """Store a source that the database lacks as awaited, unless it is listed or compared already.

    A hypervisor replaces a storage host of its name, whose survey leaves out guests. This reopens
    the comparison. A host is also marked so that the zone checks, before it connects, that no other
    copy of the zone controls that host.
    """
    key = host_key(source.name)
    former = comparison.SOURCES.drafted(draft, key) or COMPARED.drafted(draft, key)
    if former and not _outranks(source, former):
        return
    _await(draft, replace(source, host_id=-1, cluster_id=-1, is_registered=False))
    if not source.is_shared:
        copies.ask_first(draft, source.name)


def _outranks(source: Source | None, other: Source) -> bool:
    """Return True if ``source`` is a hypervisor, and ``other`` of the same name is not."""
    return source is not None and bool(source.hypervisor) and not other.hypervisor


def await_hosts_of(draft: Draft, record: VmRecord) -> None:
    """Store as awaited each host in ``record`` that the database lacks, except dummy hosts."""
    for place in record.placements:
        is_known = outlines.load(draft.call.reader, place.host_id) is not None
        if place.hostname and place.vm_mad != DUMMY and not is_known:
            hypervisor = "" if place.is_stored else place.vm_mad
            await_unregistered(draft, Source(place.hostname, hypervisor))


def await_hosts(call: Call, hosts: Iterable[Source]) -> None:
    """Store as awaited these hosts, which the database lacks, unless they are known already."""
    with Draft(call) as draft:
        for host in hosts:
            await_unregistered(draft, host)


def await_mounts(call: Call, host: str, paths: Iterable[str]) -> None:
    """Store as awaited the shared datastores at ``paths``, which ``host`` has mounted.

    Paths that are listed or compared already are skipped.
    """
    with Draft(call) as draft:
        for path in paths:
            await_unregistered(draft, Source(path, is_shared=True, mounted_on=host))


def has_compared(call: Call, place: Placement) -> bool:
    """Whether the host and the datastore that should have a placement's files have answered."""
    datastore = call.peek(Datastore, place.ds_id)
    if datastore is None or comparison.source(call.reader, datastore.base_path):
        return False
    names = [place.hostname]
    if place.is_stored:
        names.append(place.directory.rsplit("/", 2)[0] or datastore.base_path)
    return any(COMPARED.get(call.reader, host_key(name)) for name in names)


def follow_zone(call: Call, sites: Sites) -> None:
    """Update the sources after hosts or datastores were added, renamed, deleted or fenced."""
    listed = {source.name: source for source in comparison.sources(call.reader)}
    by_id = {source.host_id: source for source in listed.values() if source.host_id >= 0}
    compared = {source.name: source for source in COMPARED.values(call.reader)}
    with Draft(call) as draft:
        for name, source in (listed | compared).items():
            if source.is_registered and name not in sites.sources:
                comparison.SOURCES.put(draft, host_key(name), None)
                COMPARED.put(draft, host_key(name), None)
        for name, source in sites.sources.items():
            known = listed.get(name) or compared.get(name)
            if known and not known.is_registered and _outranks(known, source):
                continue
            if former := listed.get(name) or by_id.get(source.host_id):
                status = former.status
                if status is Status.AWAITED and fences.is_off(call.reader, source.host_id):
                    status = Status.FENCED
                comparison.put_source(draft, replace(source, status=status, error=former.error))
            elif name not in compared or compared[name].host_id != source.host_id:
                comparison.put_source(draft, replace(source, status=Status.ADDED))


def note_error(call: Call, name: str, error: str) -> None:
    """Store why the survey of the source ``name`` failed, if it is not compared yet."""
    if source := comparison.source(call.reader, name):
        with Draft(call) as draft:
            comparison.put_source(draft, replace(source, error=xml.printable(error[:ERROR_LENGTH])))


def note_compared(draft: Draft, source: Source) -> None:
    """Store a source as compared, unless it has turned out to be a hypervisor since its survey."""
    key = host_key(source.name)
    if not _outranks(comparison.SOURCES.drafted(draft, key), source):
        comparison.SOURCES.put(draft, key, None)
        COMPARED.put(draft, key, source)
