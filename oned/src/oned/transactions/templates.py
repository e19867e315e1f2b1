"""Reads the templates in a call, before it is decided.

Thousands of attributes take tens of milliseconds: while they are read, Raft and other calls have
their turns.
"""

from __future__ import annotations

from typing import Any

from oned.errors import TemplateError
from oned.model.calls.registry import Method
from oned.model.calls.template_argument import TemplateArgument
from oned.template import Template
from oned.transactions.turns import pause

LONG = 4096
"""Characters of a template that may take milliseconds."""

ATTRIBUTES_IN_TURN = 256


async def read(method: Method, arguments: list[Any]) -> bool:
    """Put what was read in the place of each template.

    Returns:
        Whether others had their turn meanwhile.
    """
    has_paused = False
    for position, parameter in enumerate(method.parameters):
        if parameter.is_template:
            text = arguments[position]
            is_long = len(text) > LONG
            arguments[position] = await _in_turns(text) if is_long else TemplateArgument.parse(text)
            has_paused |= is_long
    return has_paused


async def _in_turns(text: str) -> TemplateArgument:
    template = Template()
    await pause()
    try:
        for number, _ in enumerate(template.read(text), 1):
            if number % ATTRIBUTES_IN_TURN == 0:
                await pause()
    except TemplateError as error:
        return TemplateArgument(error)
    await pause()
    return TemplateArgument(template)
