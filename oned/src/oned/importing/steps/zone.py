"""Imports the zone objects, and writes the new database's initial rows and ID counters.

An imported zone is marked as inactive: it sends nothing to its hosts until it is *activated*.
``place`` is the zone's ID and federation role, from the old oned.conf.
"""

from collections.abc import Iterator
from contextlib import suppress
from urllib.parse import urlsplit

from oned.base.addresses import is_loopback
from oned.importing import bodies
from oned.importing.bodies import Element
from oned.importing.findings import Severity
from oned.importing.settings import Place
from oned.importing.workspace import NO_ACTION, Workspace
from oned.model import activation
from oned.model.access import rules
from oned.model.accounts import services
from oned.model.common import sealing
from oned.model.federation.membership import Membership
from oned.model.pools.reference_sets import REFERENCES
from oned.model.tables import attributes, counters
from oned.model.tables.entry import Statement
from oned.model.zones import DISABLED, ENABLED, LOCAL_ZONE, Zone
from oned.resources.accounts.vdcs.grants import GRANTS
from oned.resources.catalogue import MODELS
from oned.resources.federation import imported
from oned.resources.vms.schedules.model import SCHEDULES
from oned.storage.bootstrap import bootstrap_change

_GIVE_CONFIG = "Give that zone's own oned.conf with --old-config."
_COUNTERS = {
    **{model.KIND.table: model.KIND.table for model in MODELS},
    rules.TABLE: rules.TABLE,
    "schedaction_pool": SCHEDULES.name,
}
"""Our name of each counter, by OpenNebula's."""


def begin(space: Workspace, version: str, place: Place | None) -> None:
    """Write a new database's initial rows without default objects, and import the zone objects.

    ``version`` is OpenNebula's. ``place`` is None if the old oned.conf is not known, and zone 0 is
    then assumed. Report an error if the source lacks that zone, or is a federation slave's database
    that would be taken for zone 0.
    """
    target = space.target
    local = place or Place()
    new = bootstrap_change(
        oneadmin=("", ""), serveradmin_password="", zone_endpoint="", server=None, now=space.now
    )
    target.execute(new.statements)
    emptied = (*(model.KIND.table for model in MODELS), rules.TABLE, REFERENCES.name, GRANTS.name)
    target.execute(Statement(f"DELETE FROM {table}", ()) for table in emptied)  # noqa: S608
    target.execute([attributes.delete(services.ATTRIBUTE)])
    if target.cipher:
        space.insert(attributes.ROWS, [sealing.key_mark(target.cipher)])
    if local.zone_id != LOCAL_ZONE:
        space.insert(attributes.ROWS, [Membership(zone_id=local.zone_id).row()])
    if local.is_slave:
        space.insert(attributes.ROWS, [imported.MARK])

    def convert(zone: Zone, _element: Element) -> None:
        """Store a zone as enabled and without servers. If it is the local one, mark it inactive."""
        if zone.oid == local.zone_id:
            mark = activation.Import(version=version, front_ends=tuple(_front_ends(zone)))
            space.insert(attributes.ROWS, [mark.row()])
            _adapt_local_zone(space, zone)
        else:
            # A zone stores only its own servers and state.
            zone.servers = {}
            zone.state = ENABLED
        _note_next_step(space, zone, place)
        space.store(zone)

    space.each(Zone, convert)
    if local.zone_id not in space.ids(Zone.KIND):
        problem = f"It has no zone {local.zone_id}, which the old oned.conf names as ZONE_ID"
        space.add(Severity.ERROR, "DATABASE", None, problem, _GIVE_CONFIG)
    versions = space.staging.rows("local_db_versioning")
    if (
        local.zone_id == LOCAL_ZONE
        and not local.is_slave
        and any(is_slave for *_, is_slave in versions)
    ):
        problem = "The database is that of a slave in a federation, but does not say of which zone"
        space.add(Severity.ERROR, "DATABASE", None, problem, _GIVE_CONFIG)


def _note_next_step(space: Workspace, zone: Zone, place: Place | None) -> None:
    """Report what the administrator must do about a federated zone, if anything."""
    invitation = f"'onezone federation invite {zone.name}'"
    if place is None:
        if zone.oid != LOCAL_ZONE:
            problem = "Without the old oned.conf, the database is taken for that of zone 0"
            space.note(zone, problem, f"If it is this zone's, do not import it so. {_GIVE_CONFIG}")
    elif not place.is_slave:
        if zone.oid != place.zone_id:
            action = f"Import its database too, and let it join with {invitation}."
            space.note(zone, "This other zone stays listed, but no longer gets changes", action)
    elif zone.oid == place.zone_id:
        action = f"Activate it, and join with a token from {invitation} in the imported master."
        space.note(zone, "This slave stands alone until it joins its master again", action)


def _front_ends(zone: Zone) -> Iterator[str]:
    """Yield the hosts of a zone's servers or, without servers, of its ENDPOINT. Skip loopback."""
    endpoints = [each.get("ENDPOINT", "") for each in zone.servers.values()]
    for endpoint in endpoints or [zone.template.get("ENDPOINT")]:
        with suppress(ValueError):
            if (host := urlsplit(endpoint).hostname) and not is_loopback(host):
                yield host


def _adapt_local_zone(space: Workspace, zone: Zone) -> None:
    """Remove the zone's old servers and enable it. Report these changes, and its old ENDPOINT."""
    if zone.servers:
        names = ", ".join(each.get("NAME", "") for each in zone.servers.values())
        action = "Add the new servers with 'onezone server-add'."
        space.note(zone, f"Its servers are not imported: {names}", action)
        zone.servers = {}
    if host := next(_front_ends(zone), ""):
        action = f"If the new zone has another address, change it with 'onezone update {zone.oid}'."
        space.note(zone, f"Its ENDPOINT names {host}", action)
    if zone.state == DISABLED:
        space.note(zone, "It was disabled, and is enabled so that it can be activated")
        zone.state = ENABLED


def finish(space: Workspace) -> None:
    """Raise the counters so that no ID is reused, and report what was not imported."""
    staging = space.staging
    last = dict(space.staging.rows("pool_control"))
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
