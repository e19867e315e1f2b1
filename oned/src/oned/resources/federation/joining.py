"""In a joining zone: describes the zone to the master, and makes it a slave once it is admitted.

The zone may be new, imported from OpenNebula, or a present or former member. These functions do not
check the caller's rights.
"""

from oned.model.audit import records
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Code, action_error, transient
from oned.model.common import sealing
from oned.model.federation import log, membership
from oned.model.federation.log import Replica, Scan
from oned.model.federation.membership import Credentials, Membership
from oned.model.federation.messages import Admission, FormerSlave, Past
from oned.model.pools import objects
from oned.model.tables import attributes, rows
from oned.model.tables.entry import Statement
from oned.model.zones import LOCAL_ZONE, Zone
from oned.resources.federation import comparison, departures, imported, roles, settling, welcoming
from oned.resources.federation.settling import Plan

TEMPLATE_BYTES_MAX = 8192
"""The size limit for the zone's own attributes, which are sent in its application."""

_RECORDS = rows.search(log.LOG.name, "SELECT sequence FROM federation_log")


def check_joinable(call: Call) -> None:
    """Raise ``Failure`` unless this zone can become a slave."""
    roles.require_ready(call)
    sealing.zones_key(call)
    settling.require_rest(call)


def claim(call: Call) -> FormerSlave:
    """Return this zone's ID, name, attributes and former federation, for its application.

    Raises:
        Failure: the attributes exceed ``TEMPLATE_BYTES_MAX``.
    """
    zone = call.view(Zone, call.zone_id)
    departure = departures.read(call)
    text = zone.template.to_text()
    if len(text.encode()) > TEMPLATE_BYTES_MAX:
        raise action_error(
            f"A zone can join with {TEMPLATE_BYTES_MAX} bytes of attributes. Remove some with"
            f" 'onezone update {call.zone_id}', and add them again afterwards"
        )
    return FormerSlave(
        zone_id=call.zone_id,
        origin=welcoming.origin(call.reader),
        template=text,
        past=_past(call),
        name=zone.name,
        federation=departure.federation if departure else "",
    )


def _past(call: Call) -> Past:
    """Classify this zone as a member, an imported slave, a former member, or none of these."""
    own = call.membership
    if own.epoch:
        return Past.MEMBER
    if imported.is_former_slave(call.reader):
        return Past.IMPORTED
    return Past.NONE if own.zone_id == LOCAL_ZONE and not own.credentials else Past.LEFT


def join(
    call: Call, admission: Admission, credentials: Credentials, plan: Plan | None = None
) -> None:
    """Make this zone a slave, with the ID, name and endpoint that the master has assigned.

    This clears the former members and federation log, and marks a snapshot of the master's rows as
    due. It stores ``plan``, the list of this zone's own accounts to offer to the master. The leader
    later carries out the plan, and copies the snapshot.

    Tokens that were revoked since the zone left stay revoked, and tenants lose access to earlier
    audit records. A repetition with the same credentials does nothing.

    Raises:
        Failure: the zone cannot join now or must be upgraded first, the ID is unusable, or an
            account was created after the plan was made.
    """
    own = call.membership
    epoch = admission.epoch
    if own.epoch and own.credentials == credentials:
        return
    check_joinable(call)
    if epoch.level > membership.supported(call.reader):
        raise action_error(f"The federation has level {epoch.level}. Upgrade this zone first")
    if admission.zone_id < 0 or admission.zone_id == epoch.master.zone_id:
        raise action_error(f"The master gave this zone the unusable ID {admission.zone_id}")
    if plan and plan.last_ids != comparison.last_ids(call):
        raise transient("An account was created meanwhile. Repeat the join", Code.ACTION)
    master = {membership.digest(epoch.master.certificate), *admission.lineage}
    new = Membership(
        zone_id=admission.zone_id,
        epoch=epoch,
        credentials=credentials,
        block=own.block,
        # An administrator has chosen this master, even if the zone once expelled it as lost.
        expelled=tuple(it for it in own.expelled if it not in master),
    )
    draft = Draft(call)
    roles.store(draft, new)
    roles.forget_members(draft)
    settling.replace_plan(draft, plan)
    departures.end(draft)
    records.hide_from_tenants(draft)
    draft.put(attributes.ROWS, Replica(scan=Scan(), is_partial=True).row())
    for (sequence,) in call.reader.rows(*_RECORDS()):
        draft.clear(log.LOG, sequence)
    draft.commit(*_own_row(call, admission))
    call.warn(
        "The master's users, groups and VDCs replace this zone's. From now on, oneadmin and"
        " serveradmin have the passwords that they have in the master zone, and their running VMs"
        " need a restart to get valid OneGate tokens."
    )


def _own_row(call: Call, admission: Admission) -> list[Statement]:
    """Return the statements that give the zone's row its assigned ID, name and endpoint.

    They also delete stale rows of other zones that have this ID or name.
    """
    zone = call.load(Zone, call.zone_id)
    kind = Zone.KIND
    taken = {zone.oid, admission.zone_id, objects.named(call.reader, kind, admission.name)}
    zone.oid = admission.zone_id
    zone.name = admission.name
    zone.template.set("ENDPOINT", admission.endpoint)
    return [
        *(kind.rows.delete((oid,)) for oid in sorted(it for it in taken if it is not None)),
        zone.insert(),
    ]
