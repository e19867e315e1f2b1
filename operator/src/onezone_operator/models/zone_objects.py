"""A zone's objects, such as hosts and images, as its API returns them in XML, and calls on them."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from xml.etree.ElementTree import Element

from onezone_operator import naming

Value = str | dict[str, str]
"""A plain value or a vector."""
Template = Mapping[str, list[Value]]
"""Attributes by name. Most have one value."""
Parameter = str | int | bool | list[int]


@dataclass(frozen=True, slots=True)
class Call:
    """An XML-RPC call. Its parameters may be secret, so they are never printed."""

    method: str
    parameters: tuple[Parameter, ...] = field(repr=False)


def call(method: str, *parameters: Parameter) -> Call:
    """Build a call of ``one.<method>``."""
    return Call(f"one.{method}", parameters)


def items_of(vector: Element) -> dict[str, str]:
    """Return the text of each child of an XML element, by its tag."""
    return {item.tag: item.text or "" for item in vector}


class ZoneObject:
    """One object. ``uid`` is None if its kind has no owner. An ACL rule's name is its user.

    ``scope`` is the namespace for which it was read; empty for the zone's own.
    """

    def __init__(self, xml: Element, scope: str = "") -> None:
        """Wrap an object's XML, as read for the fixtures of namespace ``scope`` ("" for the
        zone's).
        """
        self.xml = xml
        self.scope = scope
        self.id = self.number("ID")
        self.name = self.text("USER" if xml.tag == "ACL" else "NAME")
        self.uid = self.number("UID") if self.text("UID") else None
        # What ``update`` changes. A VM's TEMPLATE is its hardware.
        self._attributes = "USER_TEMPLATE" if xml.tag == "VM" else "TEMPLATE"
        template = xml.find(self._attributes)
        self.mark = "" if template is None else template.findtext(naming.FIXTURE_MARK, "")

    def text(self, path: str) -> str:
        """Return the text of the XML element at ``path``, or "" if it is absent."""
        return self.xml.findtext(path, "")

    def number(self, path: str) -> int:
        """Return the integer in the XML element at ``path``, or 0 if it is absent or empty."""
        return int(self.text(path) or 0)

    def ids(self, name: str) -> list[int]:
        """Return the ``ID`` children of the element ``name``, such as VMS, or [] if it is
        absent.
        """
        id_list = self.xml.find(name)
        return (
            [] if id_list is None else [int(element.text or 0) for element in id_list.findall("ID")]
        )

    @property
    def marked_by(self) -> str:
        """The name of the fixture in the object's mark, or "" if it has no mark.

        This is not verified: anybody may have copied or written the mark. A fixture of another
        namespace is returned as "scope/name", which equals no name in this one.
        """
        scope, _, name = self.mark.partition(" ")[0].rpartition("/")
        return name if scope == self.scope or not self.mark else f"{scope}/{name}"

    @property
    def is_foreign(self) -> bool:
        """Whether the object's mark names a fixture in another namespace than ``self.scope``."""
        return "/" in self.marked_by

    @cached_property
    def template(self) -> Template:
        """The attributes of TEMPLATE, or of a VM's USER_TEMPLATE, as lists of values by name.

        For a network, AUTOMATIC_VLAN_ID and AUTOMATIC_OUTER_VLAN_ID are added if they are on.
        """
        attributes: dict[str, list[Value]] = {}
        for child in self.xml.findall(f"{self._attributes}/*"):
            attributes.setdefault(child.tag, []).append(
                items_of(child) if len(child) else child.text or ""
            )
        # A network shows these outside its template.
        for name in ("VLAN_ID", "OUTER_VLAN_ID") if self.xml.tag == "VNET" else ():
            if self.number(f"{name}_AUTOMATIC"):
                attributes[f"AUTOMATIC_{name}"] = ["YES"]
        return attributes

    def attribute(self, name: str) -> str:
        """Return the first text (non-vector) value of the template attribute ``name``, or ""."""
        return next((value for value in self.template.get(name, ()) if isinstance(value, str)), "")


class Pool:
    """All objects of one kind, indexed by ID, name and mark, and networks by their bridges."""

    def __init__(self, objects: Iterable[ZoneObject] = ()) -> None:
        self.last_id = -1
        self._objects: dict[int, ZoneObject] = {}
        self._index: dict[tuple[str, str], dict[int, ZoneObject]] = {}
        for zone_object in objects:
            self.put(zone_object)

    def __iter__(self) -> Iterator[ZoneObject]:
        return iter(self._objects.values())

    def __len__(self) -> int:
        return len(self._objects)

    def get(self, oid: int | None) -> ZoneObject | None:
        return None if oid is None else self._objects.get(oid)

    def named(self, name: str) -> list[ZoneObject]:
        return list(self._index.get(("name", name), {}).values())

    def marked_by(self, fixture: str) -> list[ZoneObject]:
        """Return the objects whose mark names this fixture."""
        return list(self._index.get(("mark", fixture), {}).values())

    def on_bridge(self, bridge: str) -> list[ZoneObject]:
        """Return the networks that use this bridge."""
        return list(self._index.get(("bridge", bridge), {}).values())

    def put(self, found: ZoneObject) -> None:
        """Add an object or replace the one with its ID, and update the indexes and ``last_id``."""
        self.discard(found.id)
        self._objects[found.id] = found
        self.last_id = max(self.last_id, found.id)
        for key in _keys(found):
            self._index.setdefault(key, {})[found.id] = found

    def discard(self, oid: int) -> None:
        if (removed := self._objects.pop(oid, None)) is not None:
            for key in _keys(removed):
                del self._index[key][oid]


def _keys(zone_object: ZoneObject) -> tuple[tuple[str, str], ...]:
    """Return the keys under which ``Pool`` indexes an object: name, mark and a network's
    bridges.
    """
    bridges = zone_object.xml.iter("BRIDGE") if zone_object.xml.tag == "VNET" else ()
    bridge_keys = {("bridge", bridge.text or "") for bridge in bridges}
    return ("name", zone_object.name), ("mark", zone_object.marked_by), *bridge_keys
