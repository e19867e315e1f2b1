"""The fields of a form. Control, bounds and validation follow from the API's attribute types."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from lxml import etree

from oned.api import listings
from oned.console.viewer import Viewer, parse
from oned.console.views.base import Json
from oned.errors import TemplateError
from oned.model.calls import subjects, wording
from oned.model.calls.failures import Code, Failure
from oned.model.common.lists import ALL, FROM_START, TO_END, Listing
from oned.template import types
from oned.template.attributes import check_value
from oned.template.schema import Repeated, Schema

LISTED = 2**20
"""How many characters of a pool's newest objects are read for the options of a field."""

EVERYTHING = "*"
"""What a field supplies that holds a whole template."""

_VERBATIM = ("password", "lines")


class Refused(Failure):
    """A refusal in everyday words, about the field of this name, or about none."""

    def __init__(self, field: str, text: str) -> None:
        super().__init__(Code.RPC_API, text)
        self.field = field


class Option(NamedTuple):
    value: str
    label: str
    detail: str = ""


class PartialOptions(list[Option]):
    """The newest objects of a long list. The field also takes the ID of any other."""


@dataclass(frozen=True)
class Field:
    """One question of a form.

    Attributes:
        name: its key among the values. It supplies the attribute or parameter of this name.
        kind: reads the answer. For an attribute, get it with ``declared``.
        options: the answers to choose from. If one is required, the first is the default.
        control: password, lines, several, time, fixed, hidden or file, if not that of the type.
        supplies: other attributes, vectors or parameters that its answer becomes. A failure that
            names one is shown at this field.
        section: the heading under which it appears.
        is_proposal: its default is no value of the object, though the form ``EDITS`` that.
    """

    name: str
    label: str
    kind: types.Type[Any] = types.TEXT
    default: str = ""
    hint: str = ""
    is_required: bool = False
    options: Sequence[Option] | None = None
    control: str = ""
    supplies: tuple[str, ...] = ()
    section: str = ""
    is_proposal: bool = False

    @property
    def choices(self) -> Sequence[Option] | None:
        if self.options is None and isinstance(self.kind, types.Choice):
            return [Option(word, word) for word in self.kind.words]
        return self.options

    @property
    def preset(self) -> str:
        """The answer of a user who leaves the field alone."""
        if self.default or not (self.is_required and self.choices) or self.control:
            return self.default
        return self.choices[0].value

    @property
    def shows_value(self) -> bool:
        """Whether its control can show the user a value that an object has."""
        is_visible = self.control not in {"hidden", "password", "file"}
        return is_visible and not self.is_proposal and self.preset == self.default

    def is_same(self, text: str, other: str) -> bool:
        """Whether two answers mean the same, such as 1 GB and 1024."""
        try:
            return text == other or self.read(text) == self.read(other)
        except Refused:
            return False

    def kept(self) -> str:
        """Read the default. A stored value that the type refuses must not block other changes."""
        try:
            return self.read(self.default)
        except Refused:
            if not self.default:
                raise
            return self.default

    def read(self, text: str) -> str:
        """Return an answer as the API takes it, or raise ``Refused``. An empty one stays empty."""
        if self.control == "fixed":
            return self.default
        if self.is_required and self.choices is not None and not (self.choices or self._is_partial):
            raise Refused(self.name, "There is none that you may use.")
        text = text if self.control in _VERBATIM else text.strip()
        try:
            check_value(text)
            return "" if self.kind.is_empty(text) else self.kind.format(self.kind.parse(text))
        except types.BadValue as error:
            raise Refused(self.name, f"{self.label} must be {error.brief}") from None
        except TemplateError as error:
            raise Refused(self.name, error.reason) from None

    def describe(self) -> Json:
        """Return what the page needs to draw it."""
        kind = self.kind
        shown: Json = {
            "name": self.name,
            "label": self.label,
            "value": self.preset,
            "hint": self.hint,
            "is_required": self.is_required,
            "section": self.section,
            "control": self.control or self._control(),
            "options": [each._asdict() for each in self.choices or ()],
        }
        if isinstance(kind, types.Size):
            shown["unit"] = kind.unit
        elif isinstance(kind, (types.Integer, types.Number)):
            shown |= {"min": kind.least, "max": kind.most if kind.most < types.INT_MAX else None}
            shown["step"] = 1 if isinstance(kind, types.Integer) else "any"
        return shown

    @property
    def _is_partial(self) -> bool:
        return isinstance(self.options, PartialOptions)

    def _control(self) -> str:
        if self.choices is not None:
            return "suggest" if self._is_partial else "select"
        match self.kind:
            case types.Boolean():
                return "check"
            case types.Size():
                return "size"
            case types.Integer() | types.Number():
                return "number"
            case _:
                return "text"


def declared(schema: Schema, *path: str) -> types.Type[Any]:
    """Return the type of an attribute, or of an item such as ``"DISK", "SIZE"``."""
    found: types.Type[Any] | Schema = schema
    for name in path:
        assert isinstance(found, Schema), path
        field = found.fields[name]
        found = field.each if isinstance(field, Repeated) else field
    assert isinstance(found, types.Type), path
    return found


def options_of(
    viewer: Viewer,
    method: str,
    *parameters: int,
    keep: Callable[[etree._Element], object] = lambda _object: True,
    detail: Callable[[etree._Element], str] = lambda _object: "",
    is_stored: bool = False,
) -> list[Option]:
    """List the objects that a pool's method shows the user, by name. Their values are IDs.

    ``is_stored`` skips what the method joins to the stored XML, where that is costly.
    """
    listing: Listing = viewer.read(method, *(parameters or (ALL, FROM_START, TO_END)))
    if is_stored:
        listing = Listing(listing.chosen)
    newest = replace(listing, chosen=listing.chosen._replace(order="DESC"))
    found, is_whole = listings.first_rows(viewer.services.database.reader, newest, LISTED)
    options = [
        Option(each.findtext("ID", ""), each.findtext("NAME", ""), detail(each))
        for each in parse(f"<POOL>{listing.show(found)}</POOL>")
        if each.tag == listing.chosen.kind.root and keep(each)
    ]
    options.sort(key=lambda each: each.label.casefold())
    return options if is_whole else PartialOptions(options)


def explain(failure: Failure, fields: Collection[Field] = (), vector: str = "") -> Refused:
    """Find the field that a failure is about. ``vector`` is the form's ``VECTOR``."""
    if isinstance(failure, Refused):
        name = failure.field
    else:
        name = _supplier(failure.attribute, fields, vector)
    return Refused(name, wording.sentence(failure.reason))


def _supplier(attribute: str, fields: Collection[Field], own_vector: str) -> str:
    if attribute in {"", subjects.OWN}:
        return ""
    vector, _, item = attribute.rpartition("/")
    found = [it for it in fields if {attribute, vector, EVERYTHING} & set(it.supplies)]
    found.sort(key=lambda it: attribute not in it.supplies)
    if vector.partition("[")[0] in {"", own_vector}:
        found += [it for it in fields if it.name == item.upper()]
    return found[0].name if found else ""
