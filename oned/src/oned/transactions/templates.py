"""Parses a call's template arguments before the call is decided.

Thousands of attributes take tens of milliseconds, so parsing yields to Raft and other calls.
"""

from typing import Any

from oned.base.errors import TemplateError
from oned.model.calls.call import Call
from oned.model.calls.registry import Method
from oned.model.calls.template_argument import TemplateArgument
from oned.template import Template
from oned.template.text import is_xml
from oned.transactions.fair_scheduling import pause

LONG = 4096
"""Longer templates are parsed in steps, since they may take milliseconds."""

ATTRIBUTES_IN_TURN = 256


def parse_short(method: Method, arguments: list[Any]) -> list[int]:
    """Parse the short templates in ``arguments`` in place. Return the indexes of the long ones."""
    long = []
    for position, parameter in enumerate(method.parameters):
        if parameter.is_template:
            if len(text := arguments[position]) > LONG:
                long.append(position)
            else:
                arguments[position] = TemplateArgument.parse(text)
    return long


def warn(call: Call, arguments: list[Any]) -> None:
    """Add the parser's warnings about the templates to the call's reply."""
    if notes := [note for it in arguments if isinstance(it, TemplateArgument) for note in it.notes]:
        call.warn(*notes)


async def parse_long(text: str) -> TemplateArgument:
    """Parse a template, yielding to the event loop. A syntax error is stored in the result."""
    template = Template()
    await pause()
    try:
        for number, _ in enumerate(template.read(text), 1):
            if number % ATTRIBUTES_IN_TURN == 0:
                await pause()
    except TemplateError as error:
        return TemplateArgument(error)
    await pause()
    return TemplateArgument(template, was_xml=is_xml(text))
