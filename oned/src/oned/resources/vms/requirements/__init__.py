"""A VM's scheduling requirements, checked when they are set."""

from __future__ import annotations

from collections.abc import Callable

from oned.model.calls.failures import internal_error
from oned.resources.vms.requirements.expressions import ExpressionError, parse
from oned.template import Template

_OF_HOST = "SCHED_REQUIREMENTS"
_FORMER_NAME = "REQUIREMENTS"


def resolve(new: Template, old: Template, expand: Callable[[str], str] = str) -> None:
    """Expand the expressions of ``new`` that differ from ``old``, and refuse malformed ones."""
    former = new.get(_FORMER_NAME)
    if former and former != old.get(_FORMER_NAME) and not new.get(_OF_HOST):
        new.set(_OF_HOST, former)
        new.remove(_FORMER_NAME)
    for name in (_OF_HOST, "SCHED_DS_REQUIREMENTS"):
        if new.get(name) not in {"", old.get(name)}:
            new.set(name, expand(new.get(name)))
            try:
                parse(new.get(name))
            except ExpressionError as error:
                raise internal_error(f"Error in {name}: {error}") from None
