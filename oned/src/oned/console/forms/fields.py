"""Defines the input fields of the web console's forms.

A field's *control* (its kind of input widget), bounds and validation follow from the API's
attribute type. A *form answer* is the text that the user enters. ``Refused`` is an error that the
form shows, beside a field if it names one.
"""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from lxml import etree

from oned.api import listings
from oned.base.errors import TemplateError
from oned.console.names import distinct_labels
from oned.console.viewer import Viewer, parse
from oned.console.views.base import Json
from oned.model.calls import subjects, wording
from oned.model.calls.failures import Code, Failure
from oned.model.common import filters
from oned.model.common.lists import ALL, FROM_START, TO_END, Listing
from oned.template import types
from oned.template.attributes import check_value
from oned.template.schema import Repeated, Schema

LISTED = 2**20
"""How many characters of a pool's newest objects are read for the options of a field."""

EVERYTHING = "*"
"""In ``Field.supplies``: the field holds an entire template, and so supplies any attribute."""

_VERBATIM = ("password", "lines")


class Refused(Failure):
    """A failure worded for users, shown at the named ``field``, or for the form if that is ""."""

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
        is_proposal: its default is only a suggestion, not a current value of the edited object.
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
        """The explicit ``options``, or else the words of a ``Choice`` type; None for free input."""
        if self.options is None and isinstance(self.kind, types.Choice):
            return [Option(word, word) for word in self.kind.words]
        return self.options

    @property
    def preset(self) -> str:
        """The field's initial answer: its default, or else the first option of a required
        drop-down.
        """
        if self.default or not (self.is_required and self.choices) or self.control:
            return self.default
        return self.choices[0].value

    @property
    def shows_value(self) -> bool:
        """Whether the control displays ``default`` as a current value of the edited object."""
        is_visible = self.control not in {"hidden", "password", "file"}
        return is_visible and not self.is_proposal and self.preset == self.default

    def is_same(self, text: str, other: str) -> bool:
        """Whether two answers mean the same, such as 1 GB and 1024."""
        try:
            return text == other or self.read(text) == self.read(other)
        except Refused:
            return False

    def kept(self) -> str:
        """Return the default in the API's format, for a field that the user has not changed.

        An invalid default is returned unchanged, so that a bad stored value does not block other
        changes. Raises ``Refused`` if a required selection has neither a default nor any options.
        """
        try:
            return self.read(self.default)
        except Refused:
            if not self.default:
                raise
            return self.default

    def read(self, text: str) -> str:
        """Validate the answer ``text``, and return it in the API's format; "" if it is empty.

        A field with the "fixed" control always returns its default. Raises ``Refused`` if the
        answer is invalid, or a required selection has no options.
        """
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
        """Return the JSON from which the page draws the field."""
        kind = self.kind
        shown: Json = {
            "name": self.name,
            "label": self.label,
            "value": self.preset,
            "hint": self.hint,
            "is_required": self.is_required,
            "section": self.section,
            "control": self.control or self._control(),
            "options": [option._asdict() for option in self.choices or ()],
        }
        if isinstance(kind, types.Size):
            shown["unit"] = kind.unit
        elif isinstance(kind, (types.Integer, types.Number)):
            shown |= {"min": kind.least, "max": kind.most if kind.most < types.INT_MAX else None}
            shown["step"] = 1 if isinstance(kind, types.Integer) else "any"
        return shown

    @property
    def _is_partial(self) -> bool:
        """Whether the options are only part of a long list, so that other IDs may be typed."""
        return isinstance(self.options, PartialOptions)

    def _control(self) -> str:
        """Return the name of the input control that suits the field's options or type."""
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
    """Return the value type that ``schema`` declares for an attribute.

    ``path`` is the attribute's name, or a vector's name and its item's, such as ``"DISK", "SIZE"``.
    """
    declaration: types.Type[Any] | Schema = schema
    for name in path:
        assert isinstance(declaration, Schema), path
        field = declaration.fields[name]
        declaration = field.each if isinstance(field, Repeated) else field
    assert isinstance(declaration, types.Type), path
    return declaration


def options_of(
    viewer: Viewer,
    method: str,
    *parameters: int,
    only: filters.Wanted = filters.NONE,
    without: filters.Wanted = filters.NONE,
    detail: Callable[[etree._Element], str] = lambda _object: "",
    is_stored: bool = False,
) -> list[Option]:
    """Return an option for each object that a list method shows the user, sorted by name.

    The values are IDs. ``only`` and ``without`` are list filters. If many objects remain, only the
    newest are returned, as ``PartialOptions``. ``detail`` gives an option's secondary text.
    ``is_stored`` skips costly data that the method joins to the stored XML. Namesakes get
    ``distinct_labels``.
    """
    listing: Listing = viewer.read(method, *(parameters or (ALL, FROM_START, TO_END)))
    if is_stored:
        listing = Listing(listing.chosen)
    reader = viewer.services.database.reader
    chosen = filters.without(filters.only(reader, listing.chosen, only), without)
    newest = replace(listing, chosen=chosen._replace(order="DESC"))
    rows, is_complete = listings.first_rows(reader, newest, LISTED)
    elements = {
        int(element.findtext("ID", "")): element
        for element in parse(f"<POOL>{listing.show(rows)}</POOL>")
        if element.tag == chosen.kind.root
    }
    labels = distinct_labels(
        (oid, element.findtext("NAME", ""), element.findtext("UNAME", ""))
        for oid, element in elements.items()
    )
    options = [Option(str(oid), labels[oid], detail(element)) for oid, element in elements.items()]
    options.sort(key=lambda option: option.label.casefold())
    return options if is_complete else PartialOptions(options)


def explain(failure: Failure, fields: Collection[Field] = (), vector: str = "") -> Refused:
    """Convert a failure into a ``Refused`` that names the field that caused it, if any.

    ``vector`` is the vector attribute, such as DISK, whose items the fields are named after.
    """
    if isinstance(failure, Refused):
        name = failure.field
    else:
        name = _supplier(failure.attribute, fields, vector)
    return Refused(name, wording.sentence(failure.reason))


def _supplier(attribute: str, fields: Collection[Field], own_vector: str) -> str:
    """Return the name of the field that provides an attribute such as ``DISK/SIZE``, or "".

    A field that lists it in ``supplies`` is preferred. A field's own name matches only top-level
    attributes, and items of ``own_vector``.
    """
    if attribute in {"", subjects.OWN}:
        return ""
    vector, _, item = attribute.rpartition("/")
    candidates = [
        field for field in fields if {attribute, vector, EVERYTHING} & set(field.supplies)
    ]
    candidates.sort(key=lambda field: attribute not in field.supplies)
    if vector.partition("[")[0] in {"", own_vector}:
        candidates += [field for field in fields if field.name == item.upper()]
    return candidates[0].name if candidates else ""
