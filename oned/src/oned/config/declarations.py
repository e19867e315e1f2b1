"""Ties the fields of settings classes to attributes of oned.conf.

A ``kind`` parses and formats an attribute's value. A *vector attribute* has named items, as in
``RAFT = [ LIMIT_PURGE = 1000 ]``. ``settings`` is a dataclass whose fields are declared with these
functions.
"""

from dataclasses import dataclass, field
from typing import Any

from oned.config import kinds

METADATA = "oned.conf"
PER_SERVER = "per server"
RETAINS = "retains"


@dataclass(frozen=True, slots=True)
class Single:
    """A plain attribute, or one item of a section."""

    name: str
    kind: kinds.Kind
    lenient: bool = False
    """If True, an invalid value only causes a warning, because existing files may have one."""


@dataclass(frozen=True, slots=True)
class Section:
    """A vector attribute; an optional one is absent unless it is given."""

    name: str
    settings: type[Any]
    optional: bool = False
    required: tuple[str, ...] = ()
    """The items that an optional section must have."""


@dataclass(frozen=True, slots=True)
class Group:
    """Top-level attributes of oned.conf that are grouped only in the code."""

    settings: type[Any]


def single(name: str, kind: kinds.Kind, default: Any, *, repr: bool = True) -> Any:  # noqa: A002
    """Return a dataclass field for the plain attribute ``name``. An invalid value is an error.

    Pass ``repr=False`` for a secret.
    """
    return field(default=default, repr=repr, metadata={METADATA: Single(name, kind)})


def lenient(name: str, kind: kinds.Kind, default: Any) -> Any:
    """Return a dataclass field for the plain attribute ``name``, which tolerates an invalid value.

    Such a value causes a warning instead of an error, and ``default`` is used.
    """
    return field(default=default, metadata={METADATA: Single(name, kind, lenient=True)})


def per_server(declared: Any) -> Any:
    """Mark the dataclass field ``declared`` as a setting that may differ between servers, and
    return it.

    The servers of a zone compare their other settings: see ``comparison``.
    """
    declared.metadata = frozendict({**declared.metadata, PER_SERVER: True})
    return declared


def retains(declared: Any, *, safest: int | None) -> Any:
    """Mark the dataclass field ``declared`` as a setting that decides what is kept, and return it.

    ``safest`` is the value that keeps the most. It applies if the file's intent is unclear: see
    ``retention``. Pass None if that value would soon fill the disk.
    """
    declared.metadata = frozendict({**declared.metadata, RETAINS: safest})
    return declared


def section(name: str, settings: type[Any]) -> Any:
    """Return a field for the vector attribute ``name``, whose items ``settings`` declares."""
    return field(default_factory=settings, metadata={METADATA: Section(name, settings)})


def optional(name: str, settings: type[Any], *required: str) -> Any:
    """Return a dataclass field for the vector attribute ``name``, whose items ``settings``
    declares.

    The field is None if oned.conf lacks the attribute. If the attribute is there, it must have the
    items named in ``required``.
    """
    section = Section(name, settings, optional=True, required=required)
    return field(default=None, metadata={METADATA: section})


def group(settings: type[Any]) -> Any:
    """Return a field that bundles the top-level attributes which ``settings`` declares."""
    return field(default_factory=settings, metadata={METADATA: Group(settings)})
