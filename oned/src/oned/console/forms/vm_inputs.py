"""Turns a VM template's USER_INPUTS, the questions that it asks at creation, into form fields."""

from dataclasses import dataclass, replace

from lxml import etree

from oned.console.forms.fields import Field, Option
from oned.console.viewer import Viewer
from oned.model.access.callers import ONEADMIN
from oned.model.calls import wording
from oned.model.calls.failures import wrong_parameter
from oned.template import types
from oned.template.user_inputs import UserInput

CHOICES_MAX = 4096
"""The most choices for all of a template's questions. Longer lists become text fields."""

_CONTROLS = {
    "fixed": "fixed",
    "password": "password",
    "text64": "lines",
    "list-multiple": "several",
    **dict.fromkeys(("number", "number-float", "range", "range-float"), "number"),
}


@dataclass(frozen=True)
class _Answer(types.Type[str]):
    question: UserInput

    def parse(self, text: str) -> str:
        """Return the text unchanged if the question accepts it, or raise ``BadValue``."""
        if self.question.accepts(text):
            return text
        kind = self.question.kind
        choices = self.question.choices
        if not kind.startswith(("number", "range")):
            raise types.BadValue(f"one of {choices or 'YES, NO'}")
        number = "a number" if kind.endswith("float") else "a whole number"
        raise types.BadValue(f"{number} {_bounds(self.question)}".strip())

    def is_empty(self, text: str) -> bool:
        return not text


def _bounds(question: UserInput) -> str:
    """Return "from A to B" for a range question, and "" for any other."""
    is_range = question.kind.startswith("range")
    return f"from {question.choices.replace('..', ' to ')}" if is_range else ""


def field(name: str, question: UserInput, section: str, most: int = CHOICES_MAX) -> Field:
    """Build the field for a user input. A list of over ``most`` choices becomes a text field.

    The field is called "input NAME": the space keeps it from colliding with another field.
    """
    options = None
    default = question.default
    is_typed = question.kind.startswith("list") and question.choices.count(",") >= most
    if question.kind == "boolean":
        options = [Option("YES", "Yes"), Option("NO", "No")]
        default = default.upper()
    elif question.kind.startswith("list") and not is_typed:
        options = [Option(it.strip(), it.strip()) for it in question.choices.split(",")]
        known = {it.value for it in options}
        default = ",".join(it.strip() for it in default.split(",") if it.strip() in known)
    hints = (
        question.description and name,
        _bounds(question),
        "" if question.is_mandatory else "optional",
    )
    return Field(
        f"input {name}",
        question.description or name,
        _Answer(question),
        default,
        " · ".join(filter(None, hints)),
        is_required=question.is_mandatory and question.kind != "fixed",
        options=options,
        control="" if is_typed else _CONTROLS.get(question.kind, ""),
        supplies=(name,),
        section=section,
    )


def limited(size: Field, question: UserInput) -> Field:
    """Return the CPU, VCPU or MEMORY field, narrowed to the values that a user input allows."""
    asked = field(size.name, question._replace(default=question.default or size.default), "")
    size = replace(size, default=asked.default)
    in_mb = isinstance(size.kind, types.Size)
    if asked.options:
        amounts = [size.kind.read(option.value, 0) if in_mb else 0 for option in asked.options]
        options = [
            option._replace(label=wording.size(mb)) if mb else option
            for option, mb in zip(asked.options, amounts, strict=True)
        ]
        return replace(size, kind=asked.kind, options=options)
    if question.kind == "fixed":
        return replace(size, control="fixed", hint="In MB" if in_mb else size.hint)
    if not question.kind.startswith("range"):
        return size
    least, _, most = (size.kind.read(bound, 0) for bound in question.choices.partition(".."))
    if in_mb and least and most:
        hint = f"From {wording.size(least)} to {wording.size(most)}"
        return replace(size, kind=types.Size(least, most), hint=hint)
    return replace(size, kind=asked.kind, control="number", hint=_bounds(question).capitalize())


def check_unprivileged(viewer: Viewer, template: etree._Element, name: str) -> None:
    """Raise ``Failure`` if the user input ``name`` sets AS_UID, AS_GID or a restricted attribute.

    The template's author could otherwise borrow the caller's rights. Templates of oneadmin or its
    group are exempt.
    """
    if str(ONEADMIN) in {template.findtext("UID"), template.findtext("GID")}:
        return
    if name in {"AS_UID", "AS_GID", *viewer.services.config.restricted_attributes["VM"]}:
        raise wrong_parameter(
            f"A user input of this template of {template.findtext('UNAME')} would set the"
            f" restricted attribute {name} with your rights"
        )
