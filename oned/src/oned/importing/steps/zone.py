"""The zone itself: its first rows, its counters, and the mark that it is not activated."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from urllib.parse import urlsplit

from oned.importing import bodies
from oned.importing.bodies import Element
from oned.importing.findings import Severity
from oned.importing.workspace import NO_ACTION, Workspace
from oned.model import activation
from oned.model.access import rules
from oned.model.accounts import services
from oned.model.common import sealing
from oned.model.pools.reference_sets import REFERENCES
from oned.model.tables import attributes, counters
from oned.model.tables.entry import Statement
from oned.model.zones import DISABLED, ENABLED, LOCAL_ZONE, Zone
from oned.resources.accounts.vdcs.grants import GRANTS
from oned.resources.catalogue import MODELS
from oned.resources.vms.schedules.model import SCHEDULES
from oned.storage.bootstrap import bootstrap_change

_LOOPBACK = ("localhost", "127.0.0.1", "::1")
_COUNTERS = {
    **{model.KIND.table: model.KIND.table for model in MODELS},
    rules.TABLE: rules.TABLE,
    "schedaction_pool": SCHEDULES.name,
}
"""Our name of each counter, by OpenNebula's."""


def begin(space: Workspace, version: str) -> None:
    """Create a zone without objects."""
    target = space.target
    new = bootstrap_change(
        oneadmin=("", ""), serveradmin_password="", zone_endpoint="", server=None, now=space.now
    )
    target.execute(new.statements)
    emptied = (*(model.KIND.table for model in MODELS), rules.TABLE, REFERENCES.name, GRANTS.name)
    target.execute(Statement(f"DELETE FROM {table}", ()) for table in emptied)  # noqa: S608
    target.execute([attributes.delete(services.ATTRIBUTE)])
    if target.cipher:
        space.insert(attributes.ROWS, [sealing.key_mark(target.cipher)])

    def convert(zone: Zone, _element: Element) -> None:
        if zone.oid == LOCAL_ZONE:
            mark = activation.Import(version=version, front_ends=tuple(_front_ends(zone)))
            space.insert(attributes.ROWS, [mark.row()])
            _adapt_local_zone(space, zone)
        else:
            action = "Federations are not supported: move that zone to a master of its own."
            space.note(zone, "This other zone stays listed, but no longer gets changes", action)
        space.store(zone)

    space.each(Zone, convert)
    if any(is_slave for *_, is_slave in space.staging.rows("local_db_versioning")):
        problem = "The database is that of a slave in a federation"
        space.add(Severity.ERROR, "DATABASE", None, problem, "Federations are not supported.")


def _front_ends(zone: Zone) -> Iterator[str]:
    endpoints = [each.get("ENDPOINT", "") for each in zone.servers.values()]
    for endpoint in endpoints or [zone.template.get("ENDPOINT")]:
        with suppress(ValueError):
            if (host := urlsplit(endpoint).hostname) and host not in _LOOPBACK:
                yield host


def _adapt_local_zone(space: Workspace, zone: Zone) -> None:
    if zone.servers:
        names = ", ".join(each.get("NAME", "") for each in zone.servers.values())
        action = "Add the new servers with 'onezone server-add'."
        space.note(zone, f"Its servers are not imported: {names}", action)
        zone.servers = {}
    if host := next(_front_ends(zone), ""):
        action = "If the new zone has another address, change it with 'onezone update 0'."
        space.note(zone, f"Its ENDPOINT names {host}", action)
    if zone.state == DISABLED:
        space.note(zone, "It was disabled, and is enabled so that it can be activated")
        zone.state = ENABLED


def finish(space: Workspace) -> None:
    """Raise the counters so that no ID is reused, and report what was not imported."""
    staging, last = space.staging, dict(space.staging.rows("pool_control"))
    for theirs, ours in _COUNTERS.items():
        highest = min(max([last.get(theirs, -1), *staging.keys(theirs)]), counters.OID_MAX)
        is_next = ours == SCHEDULES.name  # This counter is one ahead of its IDs.
        space.target.execute([counters.raise_to(ours, highest + is_next)])
    for table in sorted(staging.others):
        problem = f"The table {table[:64]} is none of OpenNebula's, and is not imported"
        space.add(Severity.NOTE, "DATABASE", None, problem, "Keep the source if you need it.")
    for cluster_id, body in staging.rows("plan_pool"):
        with space.reading("PLAN", cluster_id):
            if bodies.parse(body, "PLAN").find("ACTION") is not None:
                problem = "The scheduler's plan is not imported; a new one will be made"
                space.add(Severity.NOTE, "PLAN", cluster_id, problem, NO_ACTION)
