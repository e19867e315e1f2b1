"""The interface of a form."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Mapping
from functools import cached_property
from typing import ClassVar, TypeAlias

from oned.console.forms.fields import Field, Refused, explain
from oned.console.viewer import Viewer
from oned.model.calls.failures import Failure
from oned.template import Template, types

FORMS: dict[str, type[Form]] = {}
"""Every form that was imported, by name."""

_ID = types.Integer(-1)


class ApiCall:
    """A write method, and its parameters after the session."""

    def __init__(self, method: str, *parameters: str | int | tuple[int, ...]) -> None:
        self.method = method
        self.parameters = parameters


Send: TypeAlias = Callable[[ApiCall], Awaitable[int]]


class Form:
    """One thing that a user can do. Its methods raise ``Failure`` to say why it cannot be done.

    Args:
        viewer: the user.
        oid: the object to act on, or -1.
        item: a part of it, such as a disk, or -1.
        typed: the answers so far, as they were typed.
        seen: for each stored field among them, the value that it had when the user began to type.

    Attributes:
        NAME: by which pages ask for it.
        TITLE: of its dialog and submit button.
        WARNING: what the user is asked to accept first, if it stops or destroys anything.
        REHEARSES: whether any server can decide its call in a dry run, and cheaply.
        EDITS: whether the defaults of its fields are what the object ``oid`` has now. See
            ``stored``. Turn it off if they are proposals that vary, such as a time or a host.
        ID_OF: the kind of object that ``oid`` is, for the audit trail, unless NAME begins with it.
        VECTOR: the vector, such as DISK, whose items its fields are named after.
        page: shows the result, if ``follow_up`` knows a better one than that of the first call.
    """

    NAME: ClassVar[str]
    TITLE: ClassVar[str]
    WARNING: ClassVar[str] = ""
    REHEARSES: ClassVar[bool] = True
    EDITS: ClassVar[bool] = True
    ID_OF: ClassVar[str] = ""
    VECTOR: ClassVar[str] = ""
    page = ""

    def __init_subclass__(cls) -> None:
        if "NAME" in vars(cls):
            former = FORMS.setdefault(cls.NAME, cls)
            assert former is cls, f"{former.__name__} has the name {cls.NAME} too"

    def __init__(
        self,
        viewer: Viewer,
        oid: int,
        item: int,
        typed: Mapping[str, str],
        seen: Mapping[str, str] | None = None,
    ) -> None:
        self.viewer = viewer
        self.id = oid
        self.item = item
        self.typed = typed
        self._seen = seen or {}

    async def load(self) -> None:
        """Read what ``fields`` needs, if that takes pauses."""

    def fields(self) -> Iterable[Field]:
        """Return the questions. They may depend on ``typed``."""
        return ()

    def call(self) -> ApiCall:
        """Build the call from ``values``. In a dry run, required ones may still be empty."""
        raise NotImplementedError

    async def follow_up(self, answer: int, send: Send) -> list[str]:  # noqa: ARG002
        """Make further calls, and return notes on them. A failover may repeat these calls."""
        return []

    def warning(self) -> str:
        return self.WARNING

    def notes(self) -> list[str]:
        """Return what the user should know before they submit it."""
        return []

    async def forecast(self, call: ApiCall) -> list[str]:  # noqa: ARG002
        """Return further notes, on a call whose dry run has passed."""
        return []

    @cached_property
    def asked(self) -> dict[str, Field]:
        return {field.name: field for field in self.fields()}

    @cached_property
    def stored(self) -> dict[str, Field]:
        """The fields that show a value of the object, which others may change meanwhile.

        One that the user has not touched keeps the value that the object has at the submit.
        """
        edits = self.EDITS and self.id >= 0
        return {name: it for name, it in self.asked.items() if edits and it.shows_value}

    @cached_property
    def changed(self) -> list[str]:
        """The names of the stored fields to which the user has given another value."""
        return [
            name
            for name, it in self.stored.items()
            if name in self.typed
            and not it.is_same(self.typed[name], it.default)
            and not it.is_same(self.typed[name], self._seen.get(name, it.default))
        ]

    @cached_property
    def values(self) -> dict[str, str]:
        """The answers as the API takes them; empty for a field that was left empty."""
        kept = self.stored.keys() - self.changed
        return {
            name: it.kept() if name in kept else it.read(self.typed.get(name, it.preset))
            for name, it in self.asked.items()
        }

    def check_current(self) -> None:
        """Refuse to overwrite a value that the user has not seen."""
        for name in self.changed:
            field = self.stored[name]
            if not field.is_same(self._seen.get(name, field.default), field.default):
                raise Refused(name, "This was changed while the form was open")

    def note_refusal(self, failure: Failure) -> None:
        name = f"{self.ID_OF}-{self.NAME}" if self.ID_OF else self.NAME
        self.viewer.note_refusal(name, self.id, failure)

    def explain(self, failure: Failure) -> Refused:
        """Find a failure's field. There is none if the fields themselves could not be read."""
        return explain(failure, vars(self).get("asked", {}).values(), self.VECTOR)

    def number(self, name: str) -> int:
        """Return an answer that is an ID or a count; -1 if it is empty or was not asked for."""
        try:
            return _ID.parse(self.values.get(name) or "-1")
        except types.BadValue:
            raise Refused(name, f"{self.asked[name].label} must be an ID") from None

    def flag(self, name: str) -> bool:
        return types.BOOLEAN.read(self.values.get(name, ""), default=False)

    def given(self, *names: str) -> dict[str, str]:
        """Return those of these answers that are not empty."""
        return {name: self.values[name] for name in names if self.values.get(name)}

    def template(self, *names: str) -> Template:
        """Return ``given`` as attributes."""
        template = Template()
        for name, value in self.given(*names).items():
            template.add(name, value)
        return template
