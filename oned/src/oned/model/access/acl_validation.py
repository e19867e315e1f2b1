"""Validates an access rule, with OpenNebula's messages (``src/acl/AclRule.cc``)."""

from collections.abc import Iterator

from oned.model.access.acl import (
    ALL,
    CLUSTER,
    GROUP,
    ID,
    IN_CLUSTERS,
    INDIVIDUAL,
    KINDS,
    NEVER_NAMED,
    ObjectType,
    Rule,
)

_INT32_MAX = 0x7FFF_FFFF
_RIGHTS_MAX = 0xF
_TYPES = ~(KINDS | ID)
_KNOWN_TYPES = sum(ObjectType) & ~NEVER_NAMED
_IN_CLUSTERS = sum(IN_CLUSTERS)
_IN_NO_GROUP = (
    ObjectType.HOST | ObjectType.GROUP | ObjectType.CLUSTER | ObjectType.ZONE | ObjectType.VDC
)
_FEDERATED = (
    ObjectType.USER
    | ObjectType.GROUP
    | ObjectType.ZONE
    | ObjectType.ACL
    | ObjectType.MARKETPLACE
    | ObjectType.MARKETPLACEAPP
    | ObjectType.VDC
)


def faults(rule: Rule) -> list[str]:
    """Return an error message for each fault of a rule; none if it is valid."""
    return [*_of_user(rule), *_of_resource(rule), *_of_rights(rule), *_of_zone(rule)]


def _of_user(rule: Rule) -> Iterator[str]:
    """Yield an error message for each fault in the rule's ``user`` field."""
    kinds = rule.user & (INDIVIDUAL | GROUP | ALL)
    for both, text in (
        (INDIVIDUAL | GROUP, "INDIVIDUAL (#) and GROUP (@)"),
        (INDIVIDUAL | ALL, "INDIVIDUAL (#) and ALL (*)"),
        (GROUP | ALL, "GROUP (@) and ALL (*)"),
    ):
        if kinds & both == both:
            yield f"[user] {text} bits are exclusive"
    if not kinds:
        yield "[user] is missing one of the INDIVIDUAL, GROUP or ALL bits"
    if rule.user & ~(kinds | ID):
        yield "wrong [user], it has unknown bits"
    yield from _of_id("user", rule.user)


def _of_resource(rule: Rule) -> Iterator[str]:
    """Yield an error message for each fault in the rule's ``resource`` field."""
    kinds = rule.resource & KINDS
    types = rule.resource & _TYPES
    if kinds.bit_count() > 1:
        yield "[resource] INDIVIDUAL (#), GROUP (@), CLUSTER (%) and ALL (*) bits are exclusive"
    if kinds & CLUSTER and types & ~_IN_CLUSTERS:
        yield "[resource] CLUSTER(%) selector can be applied only to DATASTORE, HOST and NET types"
    if kinds & GROUP and types & _IN_NO_GROUP:
        yield (
            "[resource] GROUP(@) selector cannot be applied to HOST, GROUP, CLUSTER, ZONE or VDC"
            " types"
        )
    if not kinds:
        yield "[resource] is missing one of the INDIVIDUAL, GROUP, CLUSTER or ALL bits"
    yield from _of_id("resource", rule.resource)
    if not types:
        yield "[resource] type is missing"
    if types & ~_KNOWN_TYPES:
        yield "wrong [resource] type"


def _of_rights(rule: Rule) -> Iterator[str]:
    """Yield an error message if the rule has no rights, or unknown ones."""
    if rule.rights <= 0:
        yield "wrong [rights], it cannot be 0"
    if rule.rights > _RIGHTS_MAX:
        yield "wrong [rights], it cannot be bigger than 0xF"


def _of_zone(rule: Rule) -> Iterator[str]:
    """Yield an error message for each fault in the rule's zone, or its use with the resource."""
    kinds = rule.zone & (INDIVIDUAL | ALL)
    if rule.zone & GROUP:
        yield "[zone] GROUP (@) bit is not supported"
    if kinds == INDIVIDUAL | ALL:
        yield "[zone] INDIVIDUAL (#) and ALL (*) bits are exclusive"
    if not kinds:
        yield "[zone] is missing one of the INDIVIDUAL or ALL bits"
    if rule.zone & ~(INDIVIDUAL | ALL | GROUP | ID):
        yield "wrong [zone], it has unknown bits"
    yield from _of_id("zone", rule.zone)
    in_all = rule.zone & ALL and rule.resource & INDIVIDUAL
    if in_all and rule.resource & _TYPES & ~_FEDERATED:
        yield (
            "[resource] INDIVIDUAL(#) selector cannot be applied to ALL zones, except for USER,"
            " GROUP and ZONE types"
        )


def _of_id(name: str, number: int) -> Iterator[str]:
    """Yield error messages if the ID in the field ``name`` is out of range, or set with ALL."""
    oid = number & ID
    if number < 0 or oid > _INT32_MAX:
        yield f"[{name}] ID cannot be negative"
    if number & ALL and oid:
        yield f"when using the ALL bit, [{name}] ID must be 0"
