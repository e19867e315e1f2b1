"""The API methods of virtual data centers, ``one.vdc.*``.

Grants record the ACL rules that a VDC gives its groups. Deleted groups, members and zones are
removed from VDCs here too.
"""

from functools import partial

from oned.model.access.permissions import Right
from oned.model.accounts.groups import Group
from oned.model.calls import access
from oned.model.calls.access import AccessCheck, create, needs
from oned.model.calls.call import Call
from oned.model.calls.draft import DELETED, Draft
from oned.model.calls.failures import internal_error
from oned.model.calls.registry import Parameter, Registry, Type, integer, template
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import sealing, verbs
from oned.model.common.resource import SYSTEM_IDS, Resource, at_most
from oned.model.federation import scopes
from oned.model.pools import search
from oned.model.pools.objects import NO_OID, Kind, PoolObject
from oned.model.pools.paths import BodyPath
from oned.model.pools.reference_sets import REFERENCES
from oned.model.tables import rows
from oned.model.zones import Zone
from oned.resources.accounts.vdcs import grants
from oned.resources.accounts.vdcs.model import ALL_RESOURCES, DEFAULT, MEMBERS, Member, Vdc
from oned.resources.clusters import Cluster
from oned.resources.datastores.model import Datastore
from oned.resources.hosts.model import Host
from oned.resources.networks import Network
from oned.template import Template

PAIRS_MAX = 1024
"""Groups times resources in one VDC. One log entry may have to remove the rules of all pairs."""

_CHECKED = "checked"
_MODELS: tuple[type[PoolObject], ...] = (Cluster, Host, Datastore, Network)
_ALL = rows.search(Vdc.KIND.table, "SELECT oid FROM vdc_pool")
_ZONE_ID = BodyPath(Vdc.KIND, "HOSTS/HOST/ZONE_ID")


def _delete_blocker(_call: Call, vdc: Vdc) -> str | None:
    """Return why a VDC cannot be deleted (it is built in), or None."""
    return f"System VDCs (ID < {SYSTEM_IDS}) cannot be deleted." if vdc.oid < SYSTEM_IDS else None


def _cascade(draft: Draft, vdc: Vdc) -> None:
    """Remove all groups from a VDC that is being deleted, with the rules that it gave them."""
    gids = list(vdc.groups)
    for gid in gids:
        vdc.groups.discard(gid)
        draft.delete(REFERENCES, grants.GROUPS, vdc.oid, gid)
    grants.update(draft, vdc, gids)


RESOURCE: Resource[Vdc] = Resource(
    noun="vdc",
    model=Vdc,
    verbs=("info", "list", "update", "rename", "delete"),
    delete_right=Right.ADMIN,
    delete_blocker=_delete_blocker,
    cascade=_cascade,
    long_verbs=("delete",),
    quota=at_most(512 * 1024),
)


def register(registry: Registry) -> None:
    registry.write(
        "one.vdc.allocate",
        _allocate,
        *(template("template", secret=True), Parameter("cluster_id", Type.INT, default=-1)),
        at_master=True,
        rights=verbs.needed(Right.CREATE, Vdc.KIND),
        summary="Create a VDC; as in OpenNebula, the cluster has no effect",
    )
    verbs.register(registry, RESOURCE)
    for verb, summary in (("add", "Add a {} to a VDC"), ("del", "Remove a {} from a VDC")):
        registry.write(
            f"one.vdc.{verb}group",
            partial(_change_group, adds=verb == "add"),
            *(integer("id"), integer("group_id")),
            at_master=True,
            rights=("ADMIN VDC", "ADMIN GROUP"),
            summary=summary.format("group"),
        )
        for model in _MODELS:
            noun = model.KIND.root.lower()
            registry.write(
                f"one.vdc.{verb}{noun}",
                partial(_change_member, model=model, adds=verb == "add"),
                *(integer("id"), integer("zone_id"), integer(f"{noun}_id")),
                at_master=True,
                prepare=partial(_check_in_slave, model=model),
                rights=("ADMIN VDC", "ADMIN ZONE", *verbs.needed(Right.ADMIN, model.KIND)),
                summary=f"{summary.format(model.KIND.word)}; {ALL_RESOURCES} stands for all",
            )


def _allocate(call: Call, given: TemplateArgument, _cluster_id: int) -> int:
    """Create an empty VDC from a template, and return its ID."""
    new = given.accept()
    call.authorize(create(Vdc.KIND))
    verbs.check_restricted(call, RESOURCE, new)
    vdc = Vdc(name=new.get("NAME"), template=new)
    verbs.check_free_name(call, RESOURCE, vdc.name)
    new.remove("NAME")
    with Draft(call) as draft:
        sealing.seal(draft, Vdc.KIND, new, old=Template())
        RESOURCE.quota(call, vdc.uid, NO_OID)(vdc)
        return draft.insert(vdc).oid


def _change_group(call: Call, oid: int, gid: int, *, adds: bool) -> int:
    """Add a group to VDC ``oid`` or remove it, update its ACL rules, and return ``oid``."""
    vdc = call.load(Vdc, oid)
    group = call.load(Group, gid)
    call.authorize(needs(Right.ADMIN, vdc, Vdc.KIND), needs(Right.ADMIN, group, Group.KIND))
    if adds == (gid in vdc.groups):
        raise internal_error(
            f"Group {gid} is {'already' if adds else 'not'} assigned to the VDC {oid}"
        )
    if adds:
        vdc.groups.add(gid)
        if oid != DEFAULT:  # New groups join the default VDC without a limit anyway.
            _check_size(vdc)
    else:
        vdc.groups.discard(gid)
    with Draft(call) as draft:
        grants.update(draft, draft.update(vdc), [gid])
    return oid


def _check_in_slave(
    call: Call, _oid: int, zone_id: int, member_id: int, *, model: type[PoolObject]
) -> str:
    """Require ADMIN on a member in this slave zone, before the call is forwarded to the master.

    The master cannot check this, because it does not have the object. Returns ``_CHECKED``, or ""
    without a check if the member is in another zone or does not exist.
    """
    if zone_id != call.zone_id or (member := call.peek(model, member_id)) is None:
        return ""
    call.authorize(needs(Right.ADMIN, member, model.KIND))
    return _CHECKED


def _authorize_member(
    call: Call, member: Member, model: type[PoolObject], *wanted: AccessCheck
) -> None:
    """Refuse unless the caller passes the checks ``wanted`` and has ADMIN on ``member``.

    The ACL rules of the member's zone apply. The right on the single object suffices only if it is
    in this zone and the call was not forwarded from another. Otherwise the caller needs ADMIN on
    all objects of its type.
    """
    check = AccessCheck(Right.ADMIN, model.KIND.type)
    # Only its own zone knows whether an object exists.
    if member.oid != ALL_RESOURCES and (member.zone_id == call.zone_id or member.oid < 0):
        stored = call.load(model, member.oid)
        if call.caller.zone_id in (-1, call.zone_id):
            check = needs(Right.ADMIN, stored, model.KIND)
    if call.membership.epoch is None:
        call.authorize(*wanted, check)
        return
    call.authorize(*wanted)
    if access.refusal(call.caller, check, rules := call.rules.in_zone(member.zone_id)):
        raise access.denied(call.caller, [check], rules, is_removal=False)


def _change_member(
    call: Call,
    oid: int,
    zone_id: int,
    member_id: int,
    *,
    model: type[PoolObject],
    adds: bool,
    prepared: str = "",
) -> int:
    """Add a member to VDC ``oid`` or remove it, update the ACL rules, and return ``oid``.

    Adding ``ALL_RESOURCES`` replaces that zone's single members of the type. ``prepared`` is
    ``_CHECKED`` if a forwarding slave zone has already checked the caller's right on the member.
    """
    vdc = call.load(Vdc, oid)
    zone = call.load(Zone, zone_id)
    kind = model.KIND
    member = Member(zone_id, member_id)
    members = vdc.members(kind.type)
    wanted = needs(Right.ADMIN, vdc, Vdc.KIND), needs(Right.ADMIN, zone, Zone.KIND)
    if prepared == _CHECKED:
        call.authorize(*wanted)
    else:
        _authorize_member(call, member, model, *wanted)
    if adds == (member in members):
        raise internal_error(
            f"{kind.type.name} {member_id} from Zone {zone_id} is {'already' if adds else 'not'}"
            " assigned to the VDC"
        )
    if adds:
        if member_id == ALL_RESOURCES:
            members -= {each for each in members if each.zone_id == zone_id}
        members.add(member)
        _check_size(vdc)
    else:
        members.remove(member)
    with Draft(call) as draft:
        grants.update(draft, draft.update(vdc), vdc.groups)
    return oid


def _check_size(vdc: Vdc) -> None:
    """Refuse a VDC with more than ``PAIRS_MAX`` pairs of a group and a member."""
    if max(len(vdc.groups), 1) * sum(len(vdc.members(kind)) for kind in MEMBERS) > PAIRS_MAX:
        raise internal_error(
            f"A VDC has {PAIRS_MAX} pairs of a group and a resource at most. Add clusters instead"
            " of single resources, or use another VDC"
        )


@DELETED.of(Group)
def _remove_group(draft: Draft, group: Group) -> None:
    """Remove a deleted group from all VDCs, with its grants. Its deletion removes the rules."""
    for (oid,) in draft.call.reader.rows(*_ALL()):
        draft.delete(REFERENCES, grants.GROUPS, oid, group.oid)
    for grant in draft.find(grants.GRANTS, group_id=group.oid):
        draft.delete(grants.GRANTS, *grant[:-1])


def _remove_member(draft: Draft, deleted: PoolObject) -> None:
    """Remove a deleted object from all VDCs, or queue that for the federation's master."""
    call = draft.call
    kind = deleted.KIND
    if call.membership.writes_shared:
        remove_member(draft, kind, call.zone_id, deleted.oid)
    elif _listing(call, kind, Member(call.zone_id, deleted.oid)):
        draft.put(scopes.CLEANUPS, scopes.Deleted(int(kind.type), deleted.oid))


def remove_member(draft: Draft, kind: Kind, zone_id: int, deleted: int) -> None:
    """Remove the object with the ID ``deleted`` from all VDCs, and delete the grants for it.

    Its ACL rules are not deleted here, but as part of the object's deletion.
    """
    member = Member(zone_id, deleted)
    for oid in _listing(draft.call, kind, member):
        vdc = draft.edit(Vdc, oid)
        if member in vdc.members(kind.type):
            vdc.members(kind.type).remove(member)
            grants.forget(draft, vdc.groups, kind.type, member)


def _listing(call: Call, kind: Kind, member: Member) -> list[int]:
    """Return the IDs of the VDCs that contain ``member``."""

    def has_it(vdc: Vdc) -> bool:
        """Return True if the VDC contains the member."""
        return kind.type in MEMBERS and member in vdc.members(kind.type)

    return [it.oid for it in search.matching(call.reader, Vdc, member.to_xml(kind.root), has_it)]


@DELETED.of(Zone)
def _remove_zone(draft: Draft, zone: Zone) -> None:
    """Remove a deleted zone's members from all VDCs, with their grants."""

    def has_any(vdc: Vdc) -> bool:
        """Return True if the VDC has a member in the deleted zone."""
        return any(it.zone_id == zone.oid for kind in MEMBERS for it in vdc.members(kind))

    for matching_vdc in search.matching(
        draft.call.reader, Vdc, _ZONE_ID.written(zone.oid), has_any
    ):
        vdc = draft.edit(Vdc, matching_vdc.oid)
        for kind in MEMBERS:
            for member in sorted(it for it in vdc.members(kind) if it.zone_id == zone.oid):
                vdc.members(kind).remove(member)
                grants.forget(draft, vdc.groups, kind, member)


for _model in _MODELS:
    DELETED.of(_model)(_remove_member)
