"""Checks of the values in a user's template. An empty value counts as not given."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import TypeVar

from oned.methods.failures import Code, Failure, action, internal, later
from oned.template import Template, types
from oned.template.schema import InvalidAttribute, Schema, UnsupportedAttribute, refusal

T = TypeVar("T")
D = TypeVar("D")

Values = Mapping[str, str] | Template

INT_MAX = types.INT_MAX


def validate(schema: Schema, values: Values, *stored: Values) -> None:
    """Fail the call if the schema refuses a value that is not in ``stored`` already."""
    try:
        schema.check(values, *stored)
    except InvalidAttribute as error:
        raise _failure(error) from None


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
    return action(str(error)) if isinstance(error, UnsupportedAttribute) else internal(str(error))


def given(vector: Mapping[str, str] | None, *, without: Iterable[str] = ()) -> dict[str, str]:
    """The items that have a value: forms send empty ones for fields that nobody filled in."""
    dropped = frozenset(without)
    return {key: value for key, value in (vector or {}).items() if value and key not in dropped}


def is_yes(values: Values, key: str, *, default: bool = False) -> bool:
    """Read a boolean that is stored, or was validated."""
    return types.BOOLEAN.read(values.get(key, ""), default)


def integer(values: Values, key: str, least: int = 1, most: int = INT_MAX) -> int:
    """A mandatory number."""
    value = values.get(key, "").strip()
    if not re.fullmatch(r"[0-9]{1,20}", value) or int(value) < min(least, 1):
        raise internal(f"{key} attribute must be a positive integer value.")
    if not least <= int(value) <= most:
        raise internal(f"{key} must be between {least} and {most}")
    return int(value)


def choose(values: dict[str, str], key: str, *words: str) -> None:
    """Let an optional item be one of ``words`` in any case, and write it in lower case."""
    if key in values:
        values[key] = values[key].lower()
        if values[key] not in words:
            raise internal(f"{key} must be one of {', '.join(words)}")


def match(values: Values, key: str, pattern: str, expected: str) -> None:
    value = values.get(key, "")
    if value and not re.fullmatch(pattern, value, re.ASCII):
        raise internal(f"{key} must be {expected}")


def refuse_later(values: Values, *keys: str, **only: str) -> None:
    """Refuse features that are not built yet.

    Args:
        values: what was given.
        keys: features that must be missing or turned off.
        only: features of which one value works.
    """
    for key in keys:
        found = values.values(key) if isinstance(values, Template) else [values.get(key, "")]
        for value in found:
            if value.upper() not in {"", "NO", "0"} if isinstance(value, str) else given(value):
                raise later(key)
    for key, supported in only.items():
        if values.get(key, "").upper() not in {"", supported.upper()}:
            raise later(f"{key} other than {supported}")


@contextmanager
def within(place: str) -> Iterator[None]:
    """Say where in the template a failure is: ``DISK 1: …``."""
    try:
        yield
    except Failure as failure:
        if failure.code is Code.AUTHORIZATION:
            raise
        raise Failure(failure.code, f"{place}: {failure.text}", failure.object_id) from None
