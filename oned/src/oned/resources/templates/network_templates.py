"""Network templates, from which tenants create virtual networks without the right to define one."""

from dataclasses import dataclass
from typing import ClassVar

from oned.model.access.acl import ObjectType
from oned.model.access.permissions import Right
from oned.model.calls.access import create, needs
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import internal_error, referenced, unauthorized
from oned.model.calls.registry import (
    WHOLE_REQUEST,
    Parameter,
    Registry,
    Type,
    integer,
    string,
    template,
)
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import acting, authorship, checks, footprint, sealing, verbs, weak_references
from oned.model.common.authorship import Authorship
from oned.model.common.resource import Resource
from oned.model.common.weak_references import ById
from oned.model.pools.elements import ID, LOCK, NAME, OWNER, PERMISSIONS, TEMPLATE, number
from oned.model.pools.objects import NO_OID, Kind, PoolObject
from oned.resources import clusters
from oned.resources.networks import attributes, definitions, links, methods, spoofing, vlan_ids
from oned.resources.networks.model import SIZE_MAX, Network
from oned.resources.secgroups import of_networks
from oned.template import Template, Vector, types

KIND = Kind(
    type=ObjectType.VNTEMPLATE,
    root="VNTEMPLATE",
    elements=(ID, *OWNER, NAME, LOCK, PERMISSIONS, number("regtime"), TEMPLATE),
    taken_by="VN TEMPLATE",
    per_owner=True,
    has_sizes=True,
    called="virtual network template",
    stored_in="vn_template_pool",
    configured_as=Network.KIND.setting_prefix,
    shared=False,
)

_CLUSTER_IDS = types.ListOf(types.Integer(), ",", most=256)
_DEFAULT_RANGE = {"TYPE": "IP4", "IP": "10.0.0.1", "SIZE": "254"}
"""For a network with a gateway, unless its template or its creator gives a range."""


@dataclass(slots=True, kw_only=True)
class NetworkTemplate(PoolObject):
    """The definition of a network. It may lack attributes that instantiation adds."""

    KIND: ClassVar[Kind] = KIND

    regtime: int


def _check(call: Call, found: NetworkTemplate, old: Template) -> None:
    """Validate a network template. Only administrators may change VLAN IDs or raise the MTU.

    ``old`` is the former content, or that of the cloned template.
    """
    new = found.template
    if not new.get("VN_MAD"):
        raise internal_error(
            "Error inserting Template in DB. VN_MAD is mandatory", attribute="VN_MAD"
        )
    _clusters(new)
    for vector in definitions.vectors_of(new, call):
        checks.review(call, attributes.RANGE, vector)
    of_networks.check_template(call, new, old)
    links.check_mtu(call, [new, *new.vectors("AR")], [old, *old.vectors("AR")])
    # Instances get a template's VLAN IDs without any rule of their owner's groups.
    if not call.caller.is_admin and vlan_ids.tagging(new) != vlan_ids.tagging(old):
        raise unauthorized(
            call.caller.uid, "Only group oneadmin may set the VLAN IDs of a network template"
        )
    # Nor do instances need an exclusive link for the filters that their template lifts.
    if not call.caller.is_admin and spoofing.settings(new) != spoofing.settings(old):
        raise unauthorized(
            call.caller.uid,
            "Only group oneadmin may change what decides the spoofing filters of a network"
            f" template: {', '.join(spoofing.DECIDING)} and the TYPE of its address ranges",
        )


def _clusters(of: Template) -> list[int]:
    """Return the sorted IDs in a template's CLUSTER_IDS, or else the default cluster's."""
    return sorted(set(checks.optional(of, "CLUSTER_IDS", _CLUSTER_IDS, [clusters.DEFAULT])))


_AUTHORSHIP: Authorship[NetworkTemplate] = Authorship(
    lambda _call, found: authorship.owners(found.template)
)
RESOURCE: Resource[NetworkTemplate] = Resource(
    noun="vntemplate",
    model=NetworkTemplate,
    verbs=("info", "filtered_list", "update", "rename", "delete", "chmod", "chown", "lock"),
    schema=attributes.NETWORK,
    authorship=_AUTHORSHIP,
    after_update=_check,
    quota=footprint.within(KIND, 2 * SIZE_MAX),
)
weak_references.declare(
    NetworkTemplate,
    "vntemplate",
    ById(ObjectType.CLUSTER, "TEMPLATE/CLUSTER_IDS"),
    ById(ObjectType.SECGROUP, "TEMPLATE/SECURITY_GROUPS"),
    ById(ObjectType.SECGROUP, "TEMPLATE/AR/SECURITY_GROUPS"),
)


def register(registry: Registry) -> None:
    """Register the API methods of network templates, ``one.vntemplate.*``."""
    registry.write(
        "one.vntemplate.allocate",
        _allocate,
        template("template", secret=True),
        rights=verbs.needed(Right.CREATE, KIND),
        summary="Create a virtual network template",
    )
    registry.write(
        "one.vntemplate.clone",
        _clone,
        *(integer("id"), string("name")),
        rights=(*verbs.needed(Right.USE, KIND), *verbs.needed(Right.CREATE, KIND)),
        summary="Copy a virtual network template",
    )
    registry.write(
        "one.vntemplate.instantiate",
        _instantiate,
        *(
            integer("id"),
            string("name"),
            Parameter(
                "extra", Type.STRING, default="", secret=True, is_template=True, most=WHOLE_REQUEST
            ),
        ),
        rights=verbs.needed(Right.USE, KIND),
        summary="Create a virtual network from a template",
    )
    verbs.register(registry, RESOURCE)


def _allocate(call: Call, given: TemplateArgument) -> int:
    """Create a network template, and return its ID."""
    new = given.accept()
    call.authorize(create(KIND))
    verbs.check_restricted(call, RESOURCE, new)
    return _insert(call, new.get("NAME"), new, Template(), is_trusted=call.caller.is_admin)


def _clone(call: Call, oid: int, name: str) -> int:
    """Copy a network template under a new name, and return the copy's ID."""
    source = call.load(NetworkTemplate, oid)
    call.authorize(needs(Right.USE, source, KIND), create(KIND))
    is_trusted = _AUTHORSHIP.is_trusted(call, source)
    return _insert(call, name, source.template.copy(), source.template, is_trusted=is_trusted)


def _insert(call: Call, name: str, new: Template, original: Template, *, is_trusted: bool) -> int:
    """Validate and store a network template with the content ``new``, and return its ID.

    The caller becomes its owner. ``original`` is the cloned content, or empty. ``is_trusted`` says
    that an administrator wrote its AS_UID and AS_GID, which choose the owner of its networks.
    """
    verbs.check_free_name(call, RESOURCE, name)
    new.remove("NAME")
    checks.accept(attributes.NETWORK, new)
    created = call.own(NetworkTemplate(name=name, template=new, regtime=call.now))
    _check(call, created, original)
    with Draft(call) as draft:
        sealing.seal(draft, KIND, new, old=Template())
        RESOURCE.quota(call, created.uid, NO_OID)(created)
        _AUTHORSHIP.record(draft, draft.insert(created), is_trusted=is_trusted)
    return created.oid


def _instantiate(call: Call, oid: int, name: str, given: TemplateArgument) -> int:
    """Create a network from template ``oid`` and extra attributes, and return its ID."""
    source = call.load_authorized(NetworkTemplate, oid, Right.USE)
    extra = given.accept()
    acting.check_stored(call, source, extra, is_trusted=_AUTHORSHIP.is_trusted(call, source))
    new = _merged(call, source.template, extra)
    if new.get(attributes.GATEWAY_TO) and not definitions.vectors_of(new):
        new.add("AR", Vector(_DEFAULT_RANGE))
    with acting.as_owner(call, acting.take_owner(call, new)), Draft(call) as draft:
        call.authorize(needs(Right.USE, source, KIND))
        network = draft.insert(call.own(Network(name=name, template=new, template_id=oid)))
        network.name = name or f"{source.name}-{network.oid}"
        with referenced():
            methods.set_up(draft, network, _clusters(new), source.template)
    return network.oid


def _merged(call: Call, base: Template, extra: Template) -> Template:
    """Return a copy of ``base`` merged with ``extra``. Refuse restricted extra attributes.

    Attributes of ``extra`` replace those of ``base``, except that AR attributes are appended. As a
    side effect, AR is removed from ``extra``.
    """
    ranges = definitions.vectors_of(extra, call)
    extra.remove("AR")
    verbs.check_restricted_over(call, KIND, extra, base)
    sealing.check_own(call, KIND, extra, old=base)
    new = base.copy()
    new.merge(extra)
    for vector in ranges:
        definitions.check_restricted(call, vector, {})
        new.add("AR", vector)
    return new
