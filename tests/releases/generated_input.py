"""Templates made from the attribute declarations: valid, doubtful and wrong ones.

Every address in them is a loopback address.
"""

import dataclasses
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from oned.config import Config
from oned.config.declarations import METADATA, Group, Section, Single
from oned.template import Attribute, Template, Vector, types
from oned.template.schema import Repeated, Schema

MARKUP = "<x a='1'/>&; $(id)"
ODD = ("abc", "YES", "NO", "0", "-1", "0.5", "150%", "300", "99999999999", "a b,c", MARKUP)
"""Each attribute gets all of these."""

_FORMS = (
    *("1", "2", "64", "1024", "5901", "2G", "auto", "vd", "vdb", "/var/tmp/x", "q35", "Haswell"),
    *("127.0.0.9", "::1", "255.0.0.0", "02:00:7f:00:00:09", "http://127.0.0.1:9/", "177", "10de"),
    *("81:00.1", "1920x1080", "FREE_CPU", "<devices/>", "+3600", "127.0.0.0/8 via 127.0.0.1"),
)
"""Each attribute gets the first two of these that its type reads."""

_CONNECTING = ("IM_MAD", "VM_MAD", "DS_MAD", "TM_MAD", "BRIDGE_LIST", "ENDPOINT", "FENCE_IP")
"""These are left out: they would make a server connect to something."""

_NEEDED = {
    "DISK": {"TYPE": "fs", "SIZE": "10"},
    "NIC": {"NETWORK_ID": "0"},
    "NIC_ALIAS": {"NETWORK_ID": "0", "PARENT": "NIC0"},
    "GRAPHICS": {"TYPE": "VNC"},
    "CONTEXT": {"NOTE": "own"},
    "PCI": {"VENDOR": "10de"},
    "SCHED_ACTION": {"ACTION": "hold", "TIME": "+99999"},
    "AR": {"TYPE": "IP4", "IP": "127.1.0.1", "SIZE": "8"},
    "RULE": {"PROTOCOL": "TCP", "RULE_TYPE": "inbound"},
    "ROLE": {"NAME": "web"},
    **{name: {"ID": "1"} for name in ("DATASTORE", "NETWORK", "IMAGE")},
}
"""The mandatory items of vectors."""


class Case(NamedTuple):
    """``path`` is the attribute that is tried, such as DISK/SIZE, and ``form`` says how."""

    path: str
    form: str
    text: str


def cases(
    schema: Schema, base: str = "", needed: Mapping[str, Mapping[str, str]] | None = None
) -> Iterator[Case]:
    """Vary one attribute of ``base`` at a time. ``needed`` overrides the items of vectors."""
    needed = {**_NEEDED, **(needed or {})}
    for name, field in schema.fields.items():
        if name in _CONNECTING:
            continue
        kind = field.each if isinstance(field, Repeated) else field
        if isinstance(kind, Schema):
            variants = _of_vector(name, kind, needed.get(name, {}))
        else:
            variants = ((name, *each) for each in _of_plain(name, kind))
        for path, form, given in variants:
            template = Template.parse(base)
            template.remove(name)
            yield Case(path, form, Template([*template, *given]).to_text())


def settings() -> Iterator[Case]:
    """The same for oned.conf. These are only parsed."""
    yield from cases(Schema(_declared(Config)))


def _declared(group: type) -> dict[str, types.Type | Schema]:
    found: dict[str, types.Type | Schema] = {}
    for item in dataclasses.fields(group):
        match item.metadata.get(METADATA):
            case Single(name, kind):
                found[name] = kind if isinstance(kind, types.Type) else types.TEXT
            case Section(name, inner):
                found[name] = Schema(_declared(inner))
            case Group(inner):
                found |= _declared(inner)
    return found


def _of_plain(name: str, kind: types.Type) -> Iterator[tuple[str, list[Attribute]]]:
    valid = _valid(kind)
    for text in dict.fromkeys((*valid, *getattr(kind, "later", ()), *ODD)):
        yield "value", [Attribute(name, text)]
    for misspelt in sorted({name[:-1], name.replace("_", "", 1)} - {name, ""}):
        yield "misspelt", [Attribute(name, ""), Attribute(misspelt, valid[0])]
    yield "vector", [Attribute(name, Vector({"A": valid[0]}))]
    yield "repeated", [Attribute(name, valid[0]), Attribute(name, valid[-1])]
    yield "repeated", [Attribute(name, valid[0]), Attribute(name, MARKUP)]


def _of_vector(
    name: str, schema: Schema, needed: Mapping[str, str]
) -> Iterator[tuple[str, str, list[Attribute]]]:
    def vector(*items: Attribute) -> Attribute:
        values = {**needed, **{it.name: it.value for it in items}}
        return Attribute(name, Vector({key: str(it) for key, it in values.items() if it}))

    for text in ("abc", "NO"):
        yield name, "plain", [Attribute(name, text)]
    yield name, "repeated", [vector(), vector(Attribute("NOTE", "second"))]
    yield name, "unknown", [vector(Attribute("NOTE", "own"))]
    for key, kind in schema.fields.items():
        for form, items in _of_plain(key, kind):
            if form in ("value", "misspelt"):
                yield f"{name}/{key}", form, [vector(*items)]


def _valid(kind: types.Type) -> list[str]:
    words = [*getattr(kind, "words", ()), *getattr(kind, "neutral", ())]
    forms = [text for text in (*_FORMS, "NO") if kind.read(text, None) is not None]
    return words or forms[:2] or ["abc"]
