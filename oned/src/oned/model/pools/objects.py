"""What all objects have in common: a row with id, name, XML body, owner and permissions.

A resource is a subclass of ``PoolObject`` with its own attributes, and a ``Kind`` that says how
they are stored. Bodies, tables, counters and the statements of a change are made from these.
"""

from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from functools import cache, cached_property
from operator import attrgetter
from typing import Any, ClassVar, Self

from oned.base.constants import FLOOR
from oned.model.access.acl import ObjectType
from oned.model.access.permissions import OWNER_MANAGES, Lock, Permissions
from oned.model.pools import xml
from oned.model.pools.decoded import CACHE, Values
from oned.model.pools.elements import Element, writer
from oned.model.pools.paths import BodyPath
from oned.model.pools.reference_sets import ReferenceSet
from oned.model.pools.xml import Body
from oned.model.tables import rows
from oned.model.tables.entry import Reader, Row, Statement
from oned.model.tables.table import Layout
from oned.template import Template

NO_OID = -1
"""The ID of an object that has not been inserted yet."""

READ_ONLY = "READ_ONLY"
"""The element that says why an imported object is kept, but cannot be used or changed."""

MODELS: dict[ObjectType, type[PoolObject]] = {}
"""Every model that was imported; ``oned.resources.catalogue`` imports all."""

_COLUMNS = ("name", "body", "uid", "gid", "owner_u", "group_u", "other_u")
_PARSED_WHOLE_MAX = 4096


@dataclass(frozen=True)
class Kind:
    """The fixed facts of a resource.

    Attributes:
        type: its type in ACL rules.
        root: the root XML tag of one object. A list's root has ``_POOL`` appended.
        elements: an object's body, in OpenNebula's order.
        same: pairs of an attribute that has no element, and the attribute whose value it copies.
        taken_by: how ``NAME is already taken by …`` names it; empty if names need not be unique.
        per_owner: names are unique only among the objects of one user.
        last_id: the counter's value in a new zone. OpenNebula's built-in objects are below 100.
        last_counts: of a name that an update gives several times, the last attribute counts, and
            the others are dropped. Elsewhere all are kept.
        level: the first zone level that has it, see
            ``oned.model.tables.levels``.
        has_sizes: the sizes of an owner's objects can be summed without reading them.
        found_by: an SQL expression over the body, which gets an index.
        filtered_by: the tags of numbers by which lists can be filtered. Each gets an index.
        live: an SQL condition for the objects that have not ended, if ended ones are kept.
        called: how messages name it, unless that is its root.
        stored_in: its table, unless that is named after its root.
        private_in: the tables whose column ``oid`` lists its private objects, if it has any.
        configured_as: what its settings in oned.conf begin with, unless that is its root.
        shared: whether all zones of a federation have the same objects. A test demands a choice.
    """

    type: ObjectType
    root: str
    elements: tuple[Element, ...]
    same: tuple[tuple[str, str], ...] = ()
    taken_by: str = ""
    per_owner: bool = False
    last_id: int = -1
    last_counts: bool = False
    level: int = FLOOR
    has_sizes: bool = False
    found_by: str = ""
    filtered_by: tuple[str, ...] = ()
    called: str = ""
    stored_in: str = ""
    private_in: tuple[str, ...] = ()
    configured_as: str = ""
    shared: bool | None = None
    live: str = ""

    @property
    def live_rows(self) -> str:
        """The SQL after FROM that selects all objects but ended ones, such as terminated VMs.

        It ends in a WHERE clause, so add conditions with AND.
        """
        index = "live" if self.live else "access"
        return f"{self.table} INDEXED BY {self.table}_{index} WHERE {self.live or 1}"

    @property
    def is_indexed_by_owner(self) -> bool:
        """Whether indexes find objects by owner and group. That is so if tenants create them."""
        return self.per_owner or ("UID" in self.tags and not self.taken_by)

    def ids_where(self, condition: str, *, is_live: bool) -> str:
        """Return a query for the IDs that pass an SQL ``condition``, which an index should serve.

        ``is_live`` skips ended objects, in the form that those indexes have.
        """
        live = f" AND ({self.live}) = 1" if is_live and self.live else ""
        return f"SELECT oid FROM {self.table} WHERE {condition}{live}"  # noqa: S608

    @property
    def word(self) -> str:
        """The kind's name in messages, such as "virtual machine" (OpenNebula's ``objname``)."""
        return self.called or self.root.lower()

    @cached_property
    def table(self) -> str:
        """The name of the table that stores the objects."""
        return self.stored_in or f"{self.root.lower()}_pool"

    def decode(self, text: str) -> Values:
        """Parse a body, and return its object's attributes."""
        is_long = len(text) > _PARSED_WHOLE_MAX and "TEMPLATE" in self.tags
        body = Body(text, has_vm_templates=is_long or "USER_TEMPLATE" in self.tags)
        values = {name: element.read(body) for name, element in self._named.items()}
        values["unknown_xml"] = body.other_than(self.tags)
        return values

    def copied(self, values: Values) -> Values:
        """Return the attributes of an object that shares nothing mutable with ``values``."""
        values = values.copy()
        for name, copy in self._copiers:
            values[name] = copy(values[name])
        for name, other in self.same:
            values[name] = values[other]
        return values

    @cached_property
    def stored_names(self) -> tuple[str, ...]:
        """The names of the attributes that a body holds."""
        return (*self._named, "unknown_xml")

    @cached_property
    def stored_values(self) -> Callable[[PoolObject], tuple[Any, ...]]:
        """A function that returns an object's values for ``stored_names``."""
        return attrgetter(*self.stored_names)

    @cached_property
    def _named(self) -> dict[str, Element]:
        """The element from which each attribute is read: the last, if it has several."""
        return {element.name: element for element in self.elements if element.name}

    @cached_property
    def _copiers(self) -> list[tuple[str, Callable[[Any], Any]]]:
        """The name of each mutable attribute, and the function that copies its value."""
        named = self._named.items()
        return [(name, it.copy or it.reread) for name, it in named if not it.is_immutable]

    @cached_property
    def write(self) -> Callable[[PoolObject], str]:
        """A function that renders an object's elements as XML, without the root tag."""
        return writer(self.elements)

    @cached_property
    def setting_prefix(self) -> str:
        """The prefix of this kind's settings in oned.conf."""
        return self.configured_as or self.root

    @property
    def pool_root(self) -> str:
        """The root XML tag of a list of these objects."""
        return f"{self.root}_POOL"

    @cached_property
    def columns(self) -> tuple[str, ...]:
        """The names of this kind's extra columns, beyond those that every object table has."""
        return tuple(element.name for element in self.elements if element.is_column)

    @cached_property
    def rows(self) -> Layout:
        """The ``Layout`` of this kind's table, which reads rows and builds SQL statements."""
        columns = ("oid", *_COLUMNS, *self.columns)
        return Layout(
            self.table, columns, key=1, lookups=[("name",)], level=self.level, shared=self.shared
        )

    @cached_property
    def relations(self) -> dict[str, Element]:
        """The elements whose ID sets are separate rows, by a name such as ``IMAGE/VMS``."""
        return {f"{self.root}/{each.tag}": each for each in self.elements if each.has_rows}

    @cached_property
    def tags(self) -> frozenset[str]:
        """The names of the XML elements that the kind declares."""
        return frozenset(element.tag for element in self.elements)


@dataclass(slots=True)
class Header:
    """The columns of a row: enough to decide whether a caller may use the object."""

    oid: int
    uid: int
    gid: int
    permissions: Permissions
    lock: Lock | None = None
    cluster_ids: frozenset[int] = frozenset()
    is_private: bool = False
    read_only: str = ""


@dataclass(slots=True, kw_only=True)
class PoolObject:
    """One object of a pool. Changes are made on the model and written by ``Draft``.

    Attributes:
        oid: id, ``NO_OID`` until it is given one.
        uid: owner.
        gid: group.
        lock: None when it is not locked.
        template: user attributes.
        unknown_xml: stored elements that the kind does not declare; they are written back last.
    """

    KIND: ClassVar[Kind]

    oid: int = NO_OID
    name: str
    uid: int = 0
    gid: int = 0
    uname: str = ""
    gname: str = ""
    permissions: Permissions = OWNER_MANAGES
    lock: Lock | None = None
    template: Template = field(default_factory=Template)
    unknown_xml: str = ""

    def __init_subclass__(cls) -> None:
        """Register a subclass that has a ``KIND`` in ``MODELS``."""
        if hasattr(cls, "KIND"):
            MODELS[cls.KIND.type] = cls

    @property
    def cluster_ids(self) -> frozenset[int]:
        """The IDs of the object's clusters, for ACL rules. Empty unless a subclass overrides it."""
        return frozenset()

    @property
    def is_private(self) -> bool:
        """Whether ACL rules for all objects, or for a cluster's objects, exclude this object."""
        return False

    @property
    def read_only(self) -> str:
        """The reason why the object was imported read-only, or "" if it was not."""
        if not self.unknown_xml:
            return ""
        return Body(f"<BODY>{self.unknown_xml}</BODY>").text(READ_ONLY)

    def make_read_only(self, reason: str) -> None:
        """Mark an imported object as read-only, in memory. An earlier ``reason`` is kept."""
        if not self.read_only:
            self.unknown_xml += f"<{READ_ONLY}>{xml.escape(reason)}</{READ_ONLY}>"

    @classmethod
    def first(cls) -> tuple[Self, ...]:
        """Return the built-in objects, which a zone gets when it first supports this kind."""
        return ()

    def body(self) -> str:
        """Render the object as the XML that is stored."""
        kind = self.KIND
        return f"<{kind.root}>{kind.write(self)}{self.unknown_xml}</{kind.root}>"

    @classmethod
    def parse(cls, text: str) -> Self:
        """Return a new object for a body. A malformed one raises ``ValueError`` or ``KeyError``."""
        kind = cls.KIND
        if (values := CACHE.get(cls, text)) is None:
            CACHE.put(cls, text, values := kind.decode(text))
        return cls(**kind.copied(values))

    def remember(self, body: str, former: str = "") -> None:
        """Spare ``parse`` the work for ``body``, which this object has just rendered.

        The cache forgets ``former``, the body that it replaces.
        """
        if "\r" not in body:  # XML reads that as a line feed.
            kind = self.KIND
            values = dict(zip(kind.stored_names, kind.stored_values(self), strict=True))
            CACHE.put(type(self), body, kind.copied(values), former)

    def reference_sets(self) -> dict[str, ReferenceSet]:
        """Return the object's ID sets that are stored as separate rows, by relation name."""
        if not (relations := self.KIND.relations):
            return {}
        return {name: getattr(self, element.name) for name, element in relations.items()}

    def row(self) -> Row:
        """Serialize the object, and return the column values of its table row."""
        mode = self.permissions.mode
        return (
            self.oid,
            self.name,
            self.body(),
            self.uid,
            self.gid,
            mode >> 8 & 1,
            mode >> 5 & 1,
            mode >> 2 & 1,
            *map(int, map(self.__getattribute__, self.KIND.columns)),
        )

    def insert(self) -> Statement:
        """Return the INSERT statement for the object's row.

        This is for setting up a zone. API handlers write through ``Draft`` instead.
        """
        return self.KIND.rows.insert(self.row())

    def update(self) -> Statement:
        """Return the UPDATE statement that stores the object in its existing row.

        This is for setting up a zone. API handlers write through ``Draft`` instead.
        """
        return self.KIND.rows.update(self.row())

    def delete(self) -> Statement:
        """Render the DELETE statement for the object's row."""
        return self.KIND.rows.delete((self.oid,))

    @classmethod
    def load(cls, reader: Reader, oid: int) -> Self | None:
        row = cls.KIND.rows.read(reader, (oid,))
        return cls._loaded(reader, str(row[2])) if row else None

    @classmethod
    def load_all(cls, reader: Reader, oids: Collection[int]) -> list[Self]:
        """Load objects with one read, in the order of their IDs."""
        stored_rows = (
            reader.rows(*rows.select_all(cls.KIND.table)(str(sorted(oids)))) if oids else []
        )
        return [cls._loaded(reader, str(body)) for _, body in stored_rows]

    @classmethod
    def _loaded(cls, reader: Reader, body: str) -> Self:
        """Parse ``body``, and return the object.

        Its ID sets that are stored as separate rows will read those rows through ``reader``, on
        demand.
        """
        instance = cls.parse(body)
        for relation, element in cls.KIND.relations.items():
            getattr(instance, element.name).bind(reader, relation, instance.oid)
        return instance


@cache
def path_in(of: ObjectType, path: str) -> BodyPath:
    """Return the cached ``BodyPath`` for an XML path in objects of the type ``of``.

    This is for code that serves several kinds.
    """
    return BodyPath(MODELS[of].KIND, path)


def exists(reader: Reader, kind: Kind, oid: int) -> bool:
    return bool(reader.rows(*rows.select(kind.table, "oid", by="oid")(oid)))


def read_body(reader: Reader, kind: Kind, oid: int) -> tuple[Header, str] | None:
    """Return an object's header and unparsed XML, as ``info`` needs them; None if it is missing.

    The header has only the ID, owner, group and USE permissions.
    """
    if (row := kind.rows.read(reader, (oid,))) is None:
        return None
    uid, gid, owner_u, group_u, other_u = [int(column or 0) for column in row[3:8]]
    permissions = Permissions(owner_u << 8 | group_u << 5 | other_u << 2)
    return Header(oid, uid, gid, permissions), str(row[2])


def all_named(reader: Reader, kind: Kind, name: str) -> list[int]:
    """Return the IDs of the objects called ``name``, regardless of their owner."""
    matches = reader.rows(*rows.select(kind.table, "oid", by="name")(name))
    return sorted(int(match[0] or 0) for match in matches)


def named(reader: Reader, kind: Kind, name: str, uid: int = NO_OID) -> int | None:
    """Return the ID of the object called ``name``, or None.

    If the kind's names are unique per owner, only the objects of user ``uid`` count.
    """
    if kind.per_owner:
        matches = reader.rows(*rows.select_owned(kind.table)(name, uid))
    else:
        matches = reader.rows(*rows.select(kind.table, "oid", by="name")(name))
    return int(matches[0][0] or 0) if matches else None
