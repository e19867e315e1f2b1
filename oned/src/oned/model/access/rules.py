"""Evaluates the access rules of a zone, as OpenNebula's ``AclManager::authorize`` does."""

from collections.abc import Iterable
from dataclasses import dataclass
from functools import cached_property
from itertools import chain
from typing import NamedTuple

from oned.model.access.acl import ALL, CLUSTER, GROUP, ID, INDIVIDUAL, KINDS, ObjectType, Rule
from oned.model.access.callers import Caller
from oned.model.access.permissions import Right
from oned.model.tables.entry import Reader, Statement
from oned.model.tables.table import Table


class RuleRow(NamedTuple):
    """A rule as it is stored."""

    oid: int
    userset: int
    resource: int
    rights: int
    zone: int


TABLE = "acl"
ROWS = Table(TABLE, RuleRow, unique={"acl_rule": RuleRow._fields[1:]}, shared=True)


@dataclass(frozen=True, slots=True)
class Visible:
    """The objects of one type that rules let a caller use, in addition to permissions."""

    everything: bool
    oids: frozenset[int] = frozenset()
    gids: frozenset[int] = frozenset()
    clusters: frozenset[int] = frozenset()


class Rules:
    """All rules of this zone at one version of the table."""

    def __init__(self, rules: Iterable[Rule], *, zone_id: int) -> None:
        """Keep all ``rules``, and index those that apply in the zone ``zone_id`` for evaluation."""
        self.rules = tuple(rules)
        self._in_zones = {zone_id: self}
        self._by_user: dict[int, list[Rule]] = {}
        for rule in self.rules:
            if rule.zone in (ALL, INDIVIDUAL | zone_id):
                self._by_user.setdefault(rule.user, []).append(rule)

    def in_zone(self, zone_id: int) -> Rules:
        """Return the same rules, set up to be evaluated for the zone ``zone_id``.

        This is cached.
        """
        if zone_id not in self._in_zones:
            self._in_zones[zone_id] = Rules(self.rules, zone_id=zone_id)
        return self._in_zones[zone_id]

    def listed(self) -> list[Rule]:
        """Return all rules in list order: those for users, for groups, and then for everybody."""
        return sorted(self.rules, key=lambda rule: (rule.user, rule.oid))

    @classmethod
    def read(cls, reader: Reader, *, zone_id: int) -> Rules:
        """Load all stored rules, to be evaluated for the zone ``zone_id``."""
        stored = reader.rows("SELECT userset, resource, rights, zone, oid FROM acl ORDER BY oid")
        return cls((Rule(*map(int, row)) for row in stored), zone_id=zone_id)  # type: ignore[arg-type]

    def _of(self, caller: Caller) -> Iterable[Rule]:
        """Yield this zone's rules that apply to the caller: for everybody, its groups or itself.

        In a session restricted to one group, the user's own rules count only for that group's
        objects.
        """
        for user in (ALL, *(GROUP | gid for gid in caller.groups)):
            yield from self._by_user.get(user, ())
        for rule in self._by_user.get(INDIVIDUAL | caller.uid, ()):
            if not caller.restricted or rule.is_within(caller.groups):
                yield rule

    def naming_user(self, uid: int) -> list[Rule]:
        """The rules that give rights to this user alone, in whatever zone."""
        return [rule for rule in self.rules if rule.names_user(uid)]

    def include(self, caller: Caller, given: Rule) -> bool:
        """Return True if the caller's rules together grant everything that the rule ``given``
        grants.
        """
        if given.zone != ALL and (there := self.in_zone(given.zone & ID)) is not self:
            return there.include(caller, given)
        wider = [rule for rule in self._of(caller) if rule.reaches(given)]
        return all(
            any(rule.resource & kind and rule.rights & right for rule in wider)
            for kind in ObjectType
            if given.resource & kind
            for right in Right
            if given.rights & right
        )

    def allow(
        self,
        caller: Caller,
        right: Right,
        kind: ObjectType,
        oid: int = -1,
        gid: int = -1,
        *,
        clusters: Iterable[int] | None = (),
    ) -> bool:
        """Return True if a rule grants the caller ``right`` on an object of the type ``kind``.

        ``oid``, ``gid`` and ``clusters`` are the IDs of the object, its group and its clusters.
        With their defaults, only rules on all objects of the type count. ``clusters`` is None for a
        private object, which only rules on its ID or group cover.
        """
        targets = _targets(oid, gid, clusters)
        return any(
            rule.rights & right == right
            and rule.resource & kind
            and rule.resource & (KINDS | ID) in targets
            for rule in self._of(caller)
        )

    def giving(
        self, right: Right, kind: ObjectType, oid: int, gid: int, clusters: Iterable[int] | None
    ) -> list[Rule]:
        """Return this zone's rules that grant ``right`` on one object, no matter to whom.

        ``oid``, ``gid`` and ``clusters`` are the IDs of the object, its group and its clusters.
        ``clusters`` is None for a private object, which only rules on its ID or group cover.
        """
        targets = _targets(oid, gid, clusters)
        return [
            rule
            for rule in chain.from_iterable(self._by_user.values())
            if rule.resource & (KINDS | ID) in targets
            and rule.rights & right == right
            and rule.resource & kind
        ]

    def visible(self, caller: Caller, kind: ObjectType) -> Visible:
        """Return which objects of ``kind`` the rules let the caller use: all, or by ID, group or
        cluster.
        """
        ids: dict[int, set[int]] = {each: set() for each in (INDIVIDUAL, GROUP, CLUSTER, ALL)}
        for rule in self._of(caller):
            if not (rule.rights & Right.USE and rule.resource & kind):
                continue
            ids[rule.resource & KINDS].add(rule.resource & ID)
        return Visible(
            everything=bool(ids[ALL]),
            oids=frozenset(ids[INDIVIDUAL]),
            gids=frozenset(ids[GROUP]),
            clusters=frozenset(ids[CLUSTER]),
        )

    def equal_to(self, rule: Rule) -> Rule | None:
        """Return the stored rule that equals ``rule`` apart from its ID, or None."""
        return self._by_meaning.get(rule.with_id(-1))

    @cached_property
    def _by_meaning(self) -> dict[Rule, Rule]:
        """The stored rules, each keyed by a copy of itself without the ID."""
        return {rule.with_id(-1): rule for rule in self.rules}

    def numbered(self, oid: int) -> Rule | None:
        """Return the rule with this ID, or None."""
        return next((rule for rule in self.rules if rule.oid == oid), None)


def _targets(oid: int, gid: int, clusters: Iterable[int] | None) -> set[int]:
    """Return the encoded selectors that cover an object: by ID, group, cluster, or "all".

    ``clusters`` is None for a private object, which only the first two cover.
    """
    targets = set() if clusters is None else {ALL, *(CLUSTER | each for each in clusters)}
    if oid >= 0:
        targets.add(INDIVIDUAL | oid)
    if gid >= 0:
        targets.add(GROUP | gid)
    return targets


def row(rule: Rule) -> RuleRow:
    """Convert a rule to its row in the ``acl`` table."""
    return RuleRow(rule.oid, int(rule.user), int(rule.resource), int(rule.rights), int(rule.zone))


def insert(rule: Rule) -> Statement:
    """Return the INSERT statement that stores ``rule`` when a new zone is created."""
    return ROWS.insert(row(rule))
