"""Checks of the values in a user's template. An empty value counts as not given."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import TypeVar

from oned.model.calls.call import Call
from oned.model.calls.failures import Code, Failure, from_template
from oned.template import Template, types, warnings
from oned.template.schema import Fault, InvalidAttribute, Schema, UnsupportedAttribute, refusal

T = TypeVar("T")
D = TypeVar("D")

Values = Mapping[str, str] | Template


def validate(
    schema: Schema, values: Values, *stored: Values, new: Fault = Fault.ANY, old: Fault = Fault.NONE
) -> None:
    """Fail the call if the schema refuses what is not in ``stored``: see ``Schema.check``."""
    try:
        schema.check(values, *stored, new=new, old=old)
    except InvalidAttribute as error:
        raise _failure(error) from None


def reviewed(schema: Schema, values: Values, *stored: Values, old: Fault = Fault.NONE) -> list[str]:
    """Validate, and return the warnings: see ``Schema.review``."""
    try:
        return warnings.joined((), list(schema.review(values, *stored, old=old)))
    except InvalidAttribute as error:
        raise _failure(error) from None


def review(
    call: Call,
    schema: Schema,
    values: Values,
    *stored: Values,
    new: Fault = Fault.ANY,
    old: Fault = Fault.NONE,
) -> None:
    """Validate input that is no object's template, and tell the caller its warnings."""
    validate(schema, values, *stored, new=new, old=old)
    call.warn(*warnings.joined((), schema.warnings(values, *stored)))


def accept(schema: Schema, template: Template) -> None:
    """Tidy and validate the template of a new object."""
    schema.tidy(template)
    validate(schema, template)
    refresh_warnings(schema, template)


def refresh_warnings(schema: Schema, template: Template) -> None:
    """List in a template which of its attributes do not apply as written."""
    if schema.fields:
        template.remove(warnings.ATTRIBUTE)
        warn(template, *warnings.joined((), schema.warnings(template)))


def warn(template: Template, *texts: str) -> None:
    """Add warnings to a template, until its next update. The caller gets them too."""
    if texts:
        lines = warnings.joined(template.get(warnings.ATTRIBUTE).splitlines(), texts)
        template.set(warnings.ATTRIBUTE, "\n".join(lines))


def drop_warnings(template: Template, pattern: str) -> None:
    """Remove the warnings in which a regular expression is found."""
    lines = template.get(warnings.ATTRIBUTE).splitlines()
    if (kept := [it for it in lines if not re.search(pattern, it)]) != lines:
        template.remove(warnings.ATTRIBUTE)
        warn(template, *kept)


def required(values: Values, key: str, kind: types.Type[T]) -> T:
    """Read a mandatory value, or fail the call."""
    try:
        return kind.parse(values.get(key, ""))
    except types.BadValue as error:
        raise _failure(refusal(key, error)) from None


def optional(values: Values, key: str, kind: types.Type[T], default: D) -> T | D:
    """Read a value that may be missing or empty; a bad one fails the call."""
    return default if kind.is_empty(values.get(key, "")) else required(values, key, kind)


def _failure(error: InvalidAttribute) -> Failure:
    is_unsupported = isinstance(error, UnsupportedAttribute)
    return from_template(error, Code.ACTION if is_unsupported else Code.INTERNAL)


def given(vector: Mapping[str, str] | None, *, without: Iterable[str] = ()) -> dict[str, str]:
    """The items that have a value: forms send empty ones for fields that nobody filled in."""
    dropped = frozenset(without)
    return {key: value for key, value in (vector or {}).items() if value and key not in dropped}


def is_yes(values: Values, key: str, *, default: bool = False) -> bool:
    """Read a boolean that is stored, or was validated."""
    return types.BOOLEAN.read(values.get(key, ""), default)


@contextmanager
def about(attribute: str) -> Iterator[None]:
    """Say that every failure inside the block is about this attribute."""
    try:
        yield
    except Failure as failure:
        failure.attribute = attribute
        raise


@contextmanager
def inside(vector: str) -> Iterator[None]:
    """Say that the failures inside the block are about a vector, or the item of it they name."""
    try:
        yield
    except Failure as failure:
        name = vector.partition("[")[0]  # Code inside may know the vector, but not its position.
        if failure.attribute in {"", vector, name} or "/" in vector:
            failure.attribute = vector
        elif "/" not in (item := failure.attribute.removeprefix(f"{name}/")):
            failure.attribute = f"{vector}/{item}"
        raise


@contextmanager
def within(place: str, *, is_in_reason: bool = True) -> Iterator[None]:
    """Say in a failure's text where in the template it is: ``DISK 1: …``."""
    try:
        yield
    except Failure as failure:
        if failure.code is Code.AUTHORIZATION:
            raise
        placed = failure.restated(failure.code, f"{place}: {failure.text}", failure.object_id)
        if is_in_reason:
            placed.reason = f"{place}: {failure.reason}"
        raise placed from None
