"""Validates the values in a user's template. An empty value counts as not given.

An invalid value raises ``Failure``. A value that is accepted but does not apply as written causes a
warning, which an object keeps in its attribute TEMPLATE_WARNING. The arguments ``stored`` hold
values that were accepted earlier. ``old`` selects the faults that are refused in those, and ``new``
the faults that are refused in all others.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager

from oned.model.calls.call import Call
from oned.model.calls.failures import Code, Failure, from_template
from oned.template import Template, types, warnings
from oned.template.schema import Fault, InvalidAttribute, Schema, UnsupportedAttribute, refusal

Values = Mapping[str, str] | Template


def validate(
    schema: Schema, values: Values, *stored: Values, new: Fault = Fault.ANY, old: Fault = Fault.NONE
) -> None:
    """Raise ``Failure`` if the schema refuses one of ``values``: see ``Schema.check``."""
    try:
        schema.check(values, *stored, new=new, old=old)
    except InvalidAttribute as error:
        raise _failure(error) from None


def reviewed(schema: Schema, values: Values, *stored: Values, old: Fault = Fault.NONE) -> list[str]:
    """Validate ``values``, and return the warnings about them: see ``Schema.review``."""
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
    """Validate input that is not an object's template, and add its warnings to the call's reply."""
    validate(schema, values, *stored, new=new, old=old)
    call.warn(*warnings.joined((), schema.warnings(values, *stored)))


def accept(schema: Schema, template: Template) -> None:
    """Normalize a new object's template in place, validate it, and store its warnings in it."""
    schema.tidy(template)
    validate(schema, template)
    refresh_warnings(schema, template)


def refresh_warnings(schema: Schema, template: Template) -> None:
    """Recompute the template's TEMPLATE_WARNING in place, unless the schema has no fields."""
    if schema.fields:
        template.remove(warnings.ATTRIBUTE)
        warn(template, *warnings.joined((), schema.warnings(template)))


def warn(template: Template, *texts: str) -> None:
    """Append warnings to the template's TEMPLATE_WARNING, where they stay until its next update.

    Duplicates, and warnings beyond ``warnings.MOST``, are dropped. The methods that create or
    update the object also copy the warnings to their reply.
    """
    if texts:
        lines = warnings.joined(template.get(warnings.ATTRIBUTE).splitlines(), texts)
        template.set(warnings.ATTRIBUTE, "\n".join(lines))


def drop_warnings(template: Template, pattern: str) -> None:
    """Remove the lines of the template's TEMPLATE_WARNING that contain the regex ``pattern``."""
    lines = template.get(warnings.ATTRIBUTE).splitlines()
    if (kept := [it for it in lines if not re.search(pattern, it)]) != lines:
        template.remove(warnings.ATTRIBUTE)
        warn(template, *kept)


def required[T](values: Values, key: str, kind: types.Type[T]) -> T:
    """Return the value of ``key``, parsed as ``kind``. Raise ``Failure`` if ``kind`` rejects it.

    A missing value is parsed as the empty string.
    """
    try:
        return kind.parse(values.get(key, ""))
    except types.BadValue as error:
        raise _failure(refusal(key, error)) from None


def optional[T, D](values: Values, key: str, kind: types.Type[T], default: D) -> T | D:
    """Return the value of ``key`` parsed as ``kind``, or ``default`` if it is missing or empty.

    Raise ``Failure`` if it is invalid.
    """
    return default if kind.is_empty(values.get(key, "")) else required(values, key, kind)


def _failure(error: InvalidAttribute) -> Failure:
    """Convert a validation error to a failure: ACTION if unsupported, and otherwise INTERNAL."""
    is_unsupported = isinstance(error, UnsupportedAttribute)
    return from_template(error, Code.ACTION if is_unsupported else Code.INTERNAL)


def given(vector: Mapping[str, str] | None, *, without: Iterable[str] = ()) -> dict[str, str]:
    """Return a vector's non-empty items, except those named in ``without``.

    Forms send empty items for fields that nobody filled in.
    """
    dropped = frozenset(without)
    return {key: value for key, value in (vector or {}).items() if value and key not in dropped}


def is_yes(values: Values, key: str, *, default: bool = False) -> bool:
    """Read a stored or validated boolean. Return ``default`` if it is missing or invalid."""
    return types.BOOLEAN.read(values.get(key, ""), default)


@contextmanager
def about(attribute: str) -> Iterator[None]:
    """Set ``Failure.attribute``, the input at fault, on any failure that the block raises."""
    try:
        yield
    except Failure as failure:
        failure.attribute = attribute
        raise


@contextmanager
def inside(vector: str) -> Iterator[None]:
    """Qualify the ``attribute`` of a failure in the block: ``SIZE`` becomes ``<vector>/SIZE``.

    The attribute becomes ``vector`` itself if it was empty, or if ``vector`` contains a slash.
    Otherwise, an attribute that already names another vector's item is left alone.
    """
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
    """Prefix the text of a failure in the block with ``place``, as in ``DISK 1: …``.

    With ``is_in_reason``, its ``reason`` gets the prefix too. Authorization failures are left
    unchanged.
    """
    try:
        yield
    except Failure as failure:
        if failure.code is Code.AUTHORIZATION:
            raise
        placed = failure.restated(failure.code, f"{place}: {failure.text}", failure.object_id)
        if is_in_reason:
            placed.reason = f"{place}: {failure.reason}"
        raise placed from None
