"""The USER_INPUTS of a VM template, as fields."""

from __future__ import annotations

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
"""Choices that are offered for all of a template's questions. The longest lists are typed."""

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
    is_range = question.kind.startswith("range")
    return f"from {question.choices.replace('..', ' to ')}" if is_range else ""


def field(name: str, question: UserInput, section: str, most: int = CHOICES_MAX) -> Field:
    """Its name has a blank, so that it is not that of another field."""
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
    """Narrow the field for CPU, VCPU or MEMORY to what the template's question allows."""
    asked = field(size.name, question._replace(default=question.default or size.default), "")
    size = replace(size, default=asked.default)
    in_mb = isinstance(size.kind, types.Size)
    if asked.options:
        amounts = [size.kind.read(it.value, 0) if in_mb else 0 for it in asked.options]
        options = [
            it._replace(label=wording.size(mb)) if mb else it
            for it, mb in zip(asked.options, amounts, strict=True)
        ]
        return replace(size, kind=asked.kind, options=options)
    if question.kind == "fixed":
        return replace(size, control="fixed", hint="In MB" if in_mb else size.hint)
    if not question.kind.startswith("range"):
        return size
    least, _, most = (size.kind.read(it, 0) for it in question.choices.partition(".."))
    if in_mb and least and most:
        hint = f"From {wording.size(least)} to {wording.size(most)}"
        return replace(size, kind=types.Size(least, most), hint=hint)
    return replace(size, kind=asked.kind, control="number", hint=_bounds(question).capitalize())


def check_unprivileged(viewer: Viewer, template: etree._Element, name: str) -> None:
    """Refuse an answer by which a user's template would borrow the rights of its caller."""
    if str(ONEADMIN) in {template.findtext("UID"), template.findtext("GID")}:
        return
    if name in {"AS_UID", "AS_GID", *viewer.services.config.restricted_attributes["VM"]}:
        raise wrong_parameter(
            f"A user input of this template of {template.findtext('UNAME')} would set the"
            f" restricted attribute {name} with your rights"
        )
