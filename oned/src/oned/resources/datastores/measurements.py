"""Builds the query by which a host measures a datastore, and records the answer."""

import json
import re
from contextlib import suppress

from oned.agent.protocol import Measure, Result
from oned.agent.protocol.repositories import Describe
from oned.model.calls.call import Call
from oned.model.calls.draft import save
from oned.model.calls.failures import Failure
from oned.model.pools import xml
from oned.model.tables import rows
from oned.model.vm_states import LIVE_VMS
from oned.resources.datastores import buckets, repositories
from oned.resources.datastores.model import Datastore
from oned.template import Template

_ID = re.compile("[0-9]{1,10}")
_LIVE = f"SELECT json_group_array(oid) FROM {LIVE_VMS}"  # noqa: S608
_ALL_LIVE = rows.loose("vm_pool", _LIVE)
_LIVE_AMONG = rows.loose("vm_pool", f"{_LIVE} AND oid IN (SELECT value FROM json_each(?))")  # noqa: S608


def settings(datastore: Datastore) -> Template:
    """Return a copy of the template without ERROR and ORPHANS, to detect changed settings.

    ``record`` writes those two, which must not cause another measurement.
    """
    template = datastore.template.copy()
    for name in ("ERROR", "ORPHANS"):
        template.remove(name)
    return template


def query(call: Call, datastore: Datastore) -> Measure | Describe:
    """Build the query that asks a host for the datastore's space.

    For a system datastore, or if the backend asks for them, it lists the live VMs, so that the host
    can report orphans.
    """
    if datastore.is_backup:
        repository = repositories.repository(datastore)
        if "store" in repository:
            with suppress(Failure):  # This server lacks the zone's key: S3's refusal is recorded.
                repository = repositories.with_password(call, repository)
        return Describe(query="backup", repository=repository, source="")
    measure = datastore.backend.measure(datastore)
    if datastore.is_system or "vms" in measure:
        measure["vms"] = _live_vms(call)
    return measure


def record(call: Call, oid: int, result: Result) -> None:
    """Store a host's measurement ``result`` in datastore ``oid``, if it changes anything.

    Besides the space, ERROR and ORPHANS are set or removed in the template of system and backup
    datastores, and where the backend has ``shows_errors``. Does nothing if the datastore is gone or
    has no space of its own.
    """
    datastore = Datastore.load(call.reader, oid)
    if datastore is None or not datastore.has_own_space:
        return
    before = datastore.body()
    if "space" in result:
        is_counted = buckets.is_s3(datastore)
        datastore.set_space(buckets.space(call, datastore) if is_counted else result["space"])
    if datastore.is_system or datastore.is_backup or datastore.backend.shows_errors:
        if orphans := set(result.get("orphans", ())):
            named = [int(it) for it in map(datastore.backend.vm_of, orphans) if _ID.fullmatch(it)]
            live = set(map(str, _live_vms(call, named)))  # They may be newer than the query.
            orphans = {it for it in orphans if datastore.backend.vm_of(it) not in live}
        findings = {"ERROR": result.get("message", ""), "ORPHANS": ", ".join(sorted(orphans))}
        for name, text in findings.items():
            if text:
                datastore.template.set(name, xml.printable(text))
            else:
                datastore.template.remove(name)
    if datastore.body() != before:
        save(call, datastore)


def _live_vms(call: Call, among: list[int] | None = None) -> list[int]:
    """Return the IDs of the VMs that are not DONE, optionally only those in ``among``."""
    query = _ALL_LIVE() if among is None else _LIVE_AMONG(json.dumps(sorted(among)))
    vm_ids: list[int] = json.loads(str(call.reader.rows(*query)[0][0]))
    return vm_ids
