"""Parses a call's template arguments before the call is decided.

Thousands of attributes take tens of milliseconds, so parsing yields to Raft and other calls.
"""

from __future__ import annotations

from typing import Any

from oned.errors import TemplateError
from oned.model.calls.registry import Method
from oned.model.calls.template_argument import TemplateArgument
from oned.template import Template
from oned.transactions.turns import pause

LONG = 4096
"""Longer templates are parsed in steps, since they may take milliseconds."""

ATTRIBUTES_IN_TURN = 256


async def read(method: Method, arguments: list[Any]) -> bool:
    """Replace each template argument with its parsed form.

    Returns:
        Whether it yielded to the event loop.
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
