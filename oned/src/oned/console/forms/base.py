"""The base class of the console's forms: dialogs that turn a user's answers into an API call.

A *stored field* is prefilled with a current value of the object that the form edits.

``Refused`` is an error that the dialog shows beside a field.
"""

from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from functools import cached_property
from typing import Any, ClassVar

from oned.api.shown_parts import Owner
from oned.base import time_zones
from oned.console.forms.fields import Field, Refused, explain
from oned.console.viewer import Viewer
from oned.model.calls.failures import Failure
from oned.model.pools.objects import PoolObject
from oned.resources.vms.model import Vm
from oned.template import Template, types

FORMS: dict[str, type[Form]] = {}
"""Every form that was imported, by name."""

_ID = types.Integer(-1)


class ApiCall:
    """A write method, and its parameters after the session."""

    def __init__(self, method: str, *parameters: str | int | tuple[int, ...]) -> None:
        self.method = method
        self.parameters = parameters


type Send = Callable[[ApiCall], Awaitable[int]]


class Form:
    """One action that a user can take. Its methods raise ``Failure`` to say why it is impossible.

    Args:
        viewer: the user.
        oid: the object to act on, or -1.
        item: a part of the object, such as a disk, or -1.
        typed: the answers so far, as they were typed.
        seen: for each stored field among them, the value that it had when the user began to type.

    Attributes:
        NAME: the name by which pages request the form.
        TITLE: the label of its dialog and submit button.
        WARNING: the text that the user must accept first, if the action stops or destroys anything.
        REHEARSES: whether the preview includes a dry run. Any server must be able to run that
            cheaply.
        SHOWS_RESULT: whether the preview describes the VM even if the call changes nothing that
            ``results`` shows.
        EDITS: whether the defaults of its fields are the current values of the object ``oid``. See
            ``stored``. Turn it off if they are proposals that vary, such as a time or a host.
        ID_OF: the kind of object that ``oid`` is, for the audit trail, unless NAME begins with it.
        VECTOR: the vector attribute, such as DISK, whose items its fields are named after.
        page: the page to show afterwards. ``follow_up`` sets it if the default for the first call
            does not fit.
        drafted: the objects that the dry run would create or edit, for ``forecast``.
    """

    NAME: ClassVar[str]
    TITLE: ClassVar[str]
    WARNING: ClassVar[str] = ""
    REHEARSES: ClassVar[bool] = True
    SHOWS_RESULT: ClassVar[bool] = False
    EDITS: ClassVar[bool] = True
    ID_OF: ClassVar[str] = ""
    VECTOR: ClassVar[str] = ""
    page = ""
    drafted: Collection[PoolObject] = ()

    def __init_subclass__(cls) -> None:
        """Register a subclass in ``FORMS`` if it defines a ``NAME``, which must be unique."""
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
        """Open the form for the object ``oid`` and its part ``item``, such as a disk; -1 for none.

        ``typed`` has the raw answers by field name. ``seen`` has the values that stored fields
        showed when the user began to edit them.
        """
        self.viewer = viewer
        self.id = oid
        self.item = item
        self.typed = typed
        self._seen = seen or {}

    def owners(self) -> list[Owner]:
        """Return the objects whose parts, such as disks, the call may name; by default none."""
        return []

    async def load(self) -> None:
        """Hook for asynchronous reads, which runs before ``fields``. Does nothing by default."""

    def fields(self) -> Iterable[Field]:
        """Return the form's fields, by default none.

        They may depend on the answers in ``typed``.
        """
        return ()

    def call(self) -> ApiCall:
        """Return the API call for the answers in ``self.values``, without sending it.

        Subclasses must implement this. In a dry run, required answers may still be empty.
        """
        raise NotImplementedError

    async def follow_up(self, answer: int, send: Send) -> list[str]:  # noqa: ARG002
        """Hook for further calls with ``send``, after the main call has returned the ID ``answer``.

        Returns notes for the user, by default none. A failover may repeat this, but equal calls
        take effect only once.
        """
        return []

    def warning(self) -> str:
        """Return the text that the user must accept before submitting, or "" if there is none."""
        return self.WARNING

    def notes(self) -> list[str]:
        """Return informational sentences for the dialog to show before the submit; by default
        none.
        """
        return []

    def reworded(self, warning: str) -> str:
        """Return a warning of the call's dry run in the console's words; by default unchanged."""
        return warning

    async def forecast(self, call: ApiCall) -> list[str]:  # noqa: ARG002
        """Return sentences that predict the effects of ``call``; by default none.

        The preview calls this only if the dry run, if there is one, did not refuse the call.
        """
        return []

    def survival(self, vm: Vm) -> str:  # noqa: ARG002
        """Return what its host's failure would do to a VM that the form creates; by default "".

        The preview calls this after ``forecast``.
        """
        return ""

    async def describe_several(self, ids: Sequence[int]) -> dict[str, Any]:  # noqa: ARG002
        """Return shared ``fields``, and ``previews`` by ID, for objects that affect each other.

        By default, raise ``Refused``: a page previews most forms for one object at a time.
        """
        raise Refused("", "This form takes one object at a time")

    @cached_property
    def time_zone(self) -> str:
        """The name of the time zone in which the user sees times; UTC if the page names none."""
        name = self._seen.get("#zone", "")
        return name if name in time_zones.names() else time_zones.DEFAULT

    @cached_property
    def asked(self) -> dict[str, Field]:
        """The form's fields by name, computed once."""
        return {field.name: field for field in self.fields()}

    @cached_property
    def stored(self) -> dict[str, Field]:
        """The stored fields by name. Empty unless the form edits an existing object.

        A stored field that the user leaves unchanged takes the object's value at the time of the
        submit, so that a concurrent change is not overwritten.
        """
        edits = self.EDITS and self.id >= 0
        return {name: field for name, field in self.asked.items() if edits and field.shows_value}

    @cached_property
    def changed(self) -> list[str]:
        """The names of the stored fields to which the user has given another value."""
        return [
            name
            for name, field in self.stored.items()
            if name in self.typed
            and not field.is_same(self.typed[name], field.default)
            and not field.is_same(self.typed[name], self._seen.get(name, field.default))
        ]

    @cached_property
    def values(self) -> dict[str, str]:
        """The validated answers by field name, in the API's format; "" for an empty field.

        Raises ``Refused`` if an answer is invalid.
        """
        kept = self.stored.keys() - self.changed
        return {
            name: field.kept() if name in kept else field.read(self.typed.get(name, field.preset))
            for name, field in self.asked.items()
        }

    def check_current(self) -> None:
        """Raise ``Refused`` if a value that the user edited has changed since they saw it."""
        for name in self.changed:
            field = self.stored[name]
            if not field.is_same(self._seen.get(name, field.default), field.default):
                raise Refused(name, "This was changed while the form was open")

    def note_refusal(self, failure: Failure) -> None:
        """Record the form's failure in the audit trail, if it is an authorization failure."""
        name = f"{self.ID_OF}-{self.NAME}" if self.ID_OF else self.NAME
        self.viewer.note_refusal(name, self.id, failure)

    def explain(self, failure: Failure) -> Refused:
        """Convert a failure into a ``Refused`` that names the field that caused it, if known.

        No field is named if the fields themselves could not be read.
        """
        return explain(failure, vars(self).get("asked", {}).values(), self.VECTOR)

    def number(self, name: str) -> int:
        """Return an answer that is an ID or a count; -1 if it is empty or was not asked for."""
        try:
            return _ID.parse(self.values.get(name) or "-1")
        except types.BadValue:
            raise Refused(name, f"{self.asked[name].label} must be an ID") from None

    def flag(self, name: str) -> bool:
        """Return a yes/no answer; False if it is empty or was not asked for."""
        return types.BOOLEAN.read(self.values.get(name, ""), default=False)

    def given(self, *names: str) -> dict[str, str]:
        """Return the non-empty answers to the named fields, by name."""
        return {name: self.values[name] for name in names if self.values.get(name)}

    def template(self, *names: str) -> Template:
        """Return a template with an attribute for each named field whose answer is not empty."""
        template = Template()
        for name, value in self.given(*names).items():
            template.add(name, value)
        return template
