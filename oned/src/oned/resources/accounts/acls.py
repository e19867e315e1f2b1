"""``one.acl.*``: the access rules, which only oneadmin's group may manage."""

from collections.abc import Iterable

from oned.model.access import acl, acl_validation, rules
from oned.model.access.acl import ALL, GROUP, ObjectType, Rule
from oned.model.access.callers import USERS_GROUP
from oned.model.access.permissions import Right
from oned.model.calls.access import AccessCheck
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import internal_error
from oned.model.calls.registry import Parameter, Registry, Type, Where, integer, string
from oned.model.calls.slices import QUERY, Steps

_MAY_CREATE = (
    ObjectType.VM
    | ObjectType.IMAGE
    | ObjectType.TEMPLATE
    | ObjectType.DOCUMENT
    | ObjectType.SECGROUP
    | ObjectType.VMGROUP
    | ObjectType.BACKUPJOB
)
_MARKETS = ObjectType.MARKETPLACE | ObjectType.MARKETPLACEAPP

FIRST_RULES = (
    Rule(GROUP | USERS_GROUP, _MAY_CREATE | ALL, Right.CREATE, ALL, oid=0),
    Rule(ALL, ObjectType.ZONE | ALL, Right.USE, ALL, oid=1),
    Rule(ALL, _MARKETS | ALL, Right.USE, ALL, oid=2),
)
"""A new zone's rules: users may create objects, and everybody sees zones and marketplaces."""

MANAGE = AccessCheck(Right.MANAGE, ObjectType.ACL)
_NEEDED = (str(MANAGE),)


def add_missing(draft: Draft, wanted: Iterable[Rule]) -> None:
    """Store each of the ``wanted`` ACL rules, unless an equal rule exists."""
    for rule in wanted:
        if draft.call.rules.equal_to(rule) is None:
            _add(draft, rule)


def _add(draft: Draft, rule: Rule) -> int:
    """Store a rule under a new ID, and return that ID."""
    oid = draft.new_id(rules.TABLE)
    draft.put(rules.ROWS, rules.row(rule.with_id(oid)), is_new=True)
    return oid


def register(registry: Registry) -> None:
    registry.write(
        "one.acl.addrule",
        _add_rule,
        string("user"),
        string("resource"),
        string("rights"),
        Parameter("zone", Type.STRING, default=""),
        at_master=True,
        rights=_NEEDED,
        summary="Add an access rule, given as hexadecimal numbers",
    )
    registry.write(
        "one.acl.delrule",
        _delete_rule,
        integer("id"),
        at_master=True,
        rights=_NEEDED,
        summary="Delete an access rule",
    )
    registry.read(
        "one.acl.info",
        _info,
        where=Where.LEADER,
        when_disabled=False,
        rights=_NEEDED,
        summary="All access rules as XML",
    )


def _add_rule(call: Call, user: str, resource: str, rights: str, zone: str) -> int:
    """Store a rule whose parts are hexadecimal numbers, and return its ID.

    An empty ``zone`` means the zone that the client called. Refuses a malformed or duplicate rule.
    """
    call.authorize(MANAGE)
    numbers = {}
    for name, text in (("user", user), ("resource", resource), ("rights", rights), ("zone", zone)):
        if name == "zone" and not text:
            own = call.zone_id if call.caller.zone_id < 0 else call.caller.zone_id
            numbers[name] = acl.INDIVIDUAL | own
            continue
        number = acl.parse_hex(text)
        if number is None:
            raise internal_error(
                f"Rule is malformed: [{name}] is not a hexadecimal number", attribute=name
            )
        numbers[name] = number
    rule = Rule(numbers["user"], numbers["resource"], numbers["rights"], numbers["zone"])
    faults = acl_validation.faults(rule)
    if faults:
        raise internal_error(f"Rule {rule} is malformed: {'; '.join(faults)}")
    if call.rules.equal_to(rule):
        raise internal_error(f"Rule {rule} already exists")
    with Draft(call) as draft:
        return _add(draft, rule)


def _delete_rule(call: Call, oid: int) -> int:
    """Delete the rule with the ID ``oid``, and return that ID. Refuse if there is none."""
    call.authorize(MANAGE)
    rule = call.rules.numbered(oid)
    if rule is None:
        raise internal_error(f"Rule {oid} does not exist")
    with Draft(call) as draft:
        draft.delete(rules.ROWS, oid)
    return oid


def _info(call: Call) -> str:
    """Return all access rules as XML, if the caller may manage them."""
    call.authorize(MANAGE)
    return call.sliced("rules", _render)


def _render(call: Call) -> Steps[str]:
    """Render all access rules as ``ACL_POOL`` XML, yielding after each rule."""
    parts = []
    for rule in call.rules.listed():
        parts.append(rule.to_xml())
        yield QUERY
    return f"<ACL_POOL>{''.join(parts)}</ACL_POOL>"
