"""Declares the references that are only written in an object, and follows them in both directions.

The target of a *weak* reference keeps no record of it, and need not exist. One declaration gives
the object's warnings about missing targets (``dangling``), and finds the objects that name a target
(``dependents``). For that, an extract of their pool has the IDs and names in each object's
references, as keys. An object is read only to check whose target a name means.
"""

import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import islice
from typing import Any, Self

from oned.model.access.acl import ObjectType
from oned.model.access.permissions import Right
from oned.model.calls import access
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure
from oned.model.calls.slices import QUERY, Steps
from oned.model.common import dangling, dependents, extracts, references
from oned.model.common.dependents import Dependency
from oned.model.pools import objects
from oned.model.pools.names import NAME_LENGTH_MAX
from oned.model.pools.objects import Kind, PoolObject
from oned.model.tables import rows
from oned.model.tables.entry import Reader
from oned.template import Vector
from oned.template.xml import parse_stored

_VALUES_MAX = 1024
"""The most values of one attribute in one object that are checked."""
_VECTORS_MAX = 32
"""The most vectors of one name that get a warning."""
_GROUPS_MAX = 32
_KEYS_MAX = 64
"""The most keys of one reference that are kept for an object. With more, it is always read."""
_ID = re.compile(r"(?<![-0-9])[0-9]{1,10}(?![0-9])")
_LIST = re.compile(r"[-0-9, ]{1,400}")
_IF_CONTAINS = "SELECT uid, body FROM {} WHERE oid = ? AND (instr(body, ?) OR instr(body, ?))"
_MISSING = "SELECT value FROM json_each(?) WHERE value NOT IN (SELECT oid FROM {}) ORDER BY 1"


type _Key = tuple[ObjectType, int | str | None]
"""A type of target, and its ID or name. None stands for any target."""


@dataclass(frozen=True)
class ById:
    """The IDs, or lists of IDs, at an XML path such as ``TEMPLATE/DISK/IMAGE_ID``."""

    on: ObjectType
    path: str

    def keys(self, kind: Kind, body: str) -> set[int]:
        """Return the IDs in the first ``_VALUES_MAX`` values at the path."""
        texts = objects.path_in(kind.type, self.path).texts(body)[:_VALUES_MAX]
        return {int(oid) for text in texts if _LIST.fullmatch(text) for oid in _ID.findall(text)}

    def names(self, _call: Call, kind: Kind, body: str, _uid: int, target: PoolObject) -> bool:
        """Return True if ``body`` has the ID of ``target`` at the path."""
        return target.oid in self.keys(kind, body)


@dataclass(frozen=True)
class ByName:
    """The vectors, such as DISK, that name their target by the item ``key`` and its owner."""

    on: ObjectType
    vector: str
    key: str

    def named(self, kind: Kind, body: str, most: int) -> Iterator[tuple[int, dict[str, str]]]:
        """Yield the position and items of each of the first ``most`` vectors that has a name."""
        stored = objects.path_in(kind.type, f"TEMPLATE/{self.vector}").elements(body)
        for number, attribute in enumerate(parse_stored("".join(islice(stored, most)))):
            pairs = attribute.value.items() if isinstance(attribute.value, Vector) else ()
            items = {item: value for item, value in pairs if 0 < len(value) <= NAME_LENGTH_MAX}
            if name := items.get(self.key) or items.get(f"{self.key}_NAME"):
                yield number, {**items, self.key: name}

    def keys(self, kind: Kind, body: str) -> set[str]:
        """Return the names in the vectors."""
        path = objects.path_in(kind.type, f"TEMPLATE/{self.vector}/{self.key}|{self.key}_NAME")
        return {name for name in path.texts(body) if len(name) <= NAME_LENGTH_MAX}

    def names(self, call: Call, kind: Kind, body: str, uid: int, target: PoolObject) -> bool:
        """Return True if a vector names ``target``. Without an owner, it means user ``uid``'s."""
        return target.name in self.keys(kind, body) and any(
            resolves_to(call, items, uid, target)
            for _, items in self.named(kind, body, _VALUES_MAX)
        )

    def dangling(self, call: Call, kind: Kind, body: str) -> Iterator[str]:
        """Yield a warning for each missing object that a vector names together with its owner.

        A name without an owner depends on the instantiating user, so it is not checked.
        """
        owners = f"{self.key}_UID", f"{self.key}_UNAME"
        if not objects.path_in(kind.type, f"TEMPLATE/{self.vector}/{'|'.join(owners)}").first(body):
            return
        target = objects.MODELS[self.on].KIND
        for number, items in self.named(kind, body, _VECTORS_MAX):
            try:
                if items.keys() & owners:
                    references.find_id(call, target, items, call.caller.uid)
            except Failure:
                name = items[self.key]
                yield f"{self.vector} {number} names {target.word} {name}, which does not exist"


@dataclass(frozen=True)
class InText:
    """The texts at an XML path that name targets in a syntax of their own.

    Attributes:
        is_named: takes the call, a text, the ID of the text's owner, and a target.
    """

    on: ObjectType
    path: str
    is_named: Callable[[Call, str, int, Any], bool]

    def keys(self, kind: Kind, body: str) -> set[None]:
        """Return None, which stands for any target, if there is a text at the path."""
        return {None} if objects.path_in(kind.type, self.path).first(body) else set()

    def names(self, call: Call, kind: Kind, body: str, uid: int, target: PoolObject) -> bool:
        """Return True if a text at the path names ``target``."""
        texts = objects.path_in(kind.type, self.path).texts(body)[:_VALUES_MAX]
        return any(self.is_named(call, text, uid, target) for text in texts)


type Reference = ById | ByName | InText

DECLARED: dict[type[PoolObject], tuple[Reference, ...]] = {}
"""The weak references of each model; ``oned.resources.catalogue`` imports all."""

_NICS = "TEMPLATE/NIC|NIC_ALIAS|NIC_DEFAULT|PCI"
OF_NICS = (
    ById(ObjectType.NET, f"{_NICS}/NETWORK_ID"),
    ById(ObjectType.SECGROUP, f"{_NICS}/SECURITY_GROUPS"),
)
"""What the NICs in a template name by ID."""


def declare(
    model: type[PoolObject],
    noun: str,
    *named: Reference,
    refusal: str = "",
    instead: Iterable[Dependency] = (),
) -> None:
    """Register the weak references of ``model``, whose methods are ``one.<noun>.*``.

    With a ``refusal``, they prevent the deletion of their targets: see ``Dependency``. A dependency
    in ``instead`` replaces the search for its type of target, which a large pool must not need.
    """
    DECLARED[model] = named
    dangling.declare(model, noun, partial(_dangling, model.KIND, named))
    by_type = {
        on: Dependency(
            model,
            on,
            partial(_find, model.KIND, [each for each in named if each.on is on]),
            refusal,
            is_one_sided=True,
        )
        for on in dict.fromkeys(each.on for each in named)
    }
    dependents.declare(*(by_type | {each.on: each for each in instead}).values())


def resolves_to(call: Call, items: Mapping[str, str], uid: int, target: PoolObject) -> bool:
    """Return True if the items of user ``uid``'s vector, such as a DISK, mean ``target``."""
    with suppress(Failure):
        return references.find_id(call, target.KIND, items, uid) == target.oid
    return False


class _Index:
    """An extract with the keys of each object of a pool that has any, by ID."""

    def __init__(self) -> None:
        self.keys: dict[int, set[_Key]] = {}

    def copy(self) -> Self:
        other = type(self)()
        other.keys = self.keys.copy()
        return other

    def put(self, _reader: Reader, kind: Kind, oid: int, body: str | None) -> Steps[None]:
        """Store an object's keys, or drop them if ``body`` is None."""
        self.keys.pop(oid, None)
        if body is None:
            return
        keys = set[_Key]()
        for each in DECLARED[objects.MODELS[kind.type]]:
            values = each.keys(kind, body)
            keys.update((each.on, it) for it in (values if len(values) <= _KEYS_MAX else [None]))
            yield QUERY // 4 + len(body) // 8
        if keys:
            self.keys[oid] = keys


def _find(kind: Kind, named: Collection[Reference], call: Call, target: PoolObject) -> list[int]:
    """Return the IDs of the objects of ``kind`` that name ``target``, except for itself.

    Changes during the search may be missed. That is harmless: they could as well come afterwards.
    """
    on = target.KIND.type
    certain = on, target.oid
    wanted = {certain, (on, target.name), (on, None)}
    body_of = rows.loose(kind.table, _IF_CONTAINS.format(kind.table))

    def steps(own: Call) -> Steps[list[int]]:
        """Yield the cost of updating the index, and of examining each doubtful object."""
        index = yield from extracts.of(own).current(_Index, kind)
        hits = sorted(oid for oid, keys in index.keys.items() if not wanted.isdisjoint(keys))
        yield len(index.keys)
        ids = {oid for oid in hits if certain in index.keys[oid]}
        for oid in (it for it in hits if it not in ids):
            found: Any = own.reader.rows(*body_of(oid, str(target.oid), target.name))
            for uid, body in found:
                if any(each.names(own, kind, body, uid, target) for each in named):
                    ids.add(oid)
                yield len(body) // 4
            yield 2 * QUERY
        return sorted(ids - {target.oid} if kind is target.KIND else ids)

    return call.sliced(("naming", kind.table, on, target.oid, target.name), steps)


def _dangling(kind: Kind, named: Collection[Reference], call: Call, body: str) -> Iterator[str]:
    """Yield a warning for each object that ``body`` names and that does not exist.

    Security groups that the caller may not use are reported too.
    """
    referenced: dict[tuple[str, ObjectType], set[int]] = {}
    for each in named:
        if isinstance(each, ById) and (numbers := each.keys(kind, body)):
            referenced.setdefault((each.path.rpartition("/")[2], each.on), set()).update(numbers)
    for (name, object_type), numbers in referenced.items():
        target = objects.MODELS[object_type].KIND
        ids = sorted(numbers)
        query = rows.loose(target.table, _MISSING.format(target.table))
        for (oid,) in call.reader.rows(*query(str(ids))):
            yield f"{name} has {target.word} {oid}, which does not exist"
        if object_type is ObjectType.SECGROUP and not call.caller.is_admin:
            for oid in _forbidden(call, target, ids[:_GROUPS_MAX]):
                yield f"{name} has {target.word} {oid}, which you may not use"
    for each in named:
        if isinstance(each, ByName):
            yield from each.dangling(call, kind, body)


def _forbidden(call: Call, kind: Kind, ids: list[int]) -> Iterator[int]:
    """Yield the IDs of those of these objects that exist, and that the caller may not use."""
    for oid in ids:
        stored = objects.read_body(call.reader, kind, oid)
        if stored and not call.may(access.needs(Right.USE, stored[0], kind)):
            yield oid
