"""Adapts a backup's oned.conf and oned.env to the machine that restores it."""

import re
from collections.abc import Callable, Mapping

from oned.config import environment_file

OF_THE_MACHINE = frozenset(
    {
        *("ONED_SERVER_NAME", "ONED_SERVER_ENDPOINT", "ONED_SERVER_PEER", "ONE_LOCATION"),
        *("ONED_BOOTSTRAP", "ONED_REBUILD", "ONED_FOUNDING", "ONED_RECOVERY_KEY"),
    }
)
"""Variables that describe the lost server, not its zone."""

_LISTEN_ADDRESS = re.compile(r'(?im)#.*|(\bLISTEN_ADDRESS\s*=\s*)"?([\w.:%-]+)"?')


def merge_variables(restored: str, own: str) -> str:
    """Return this machine's oned.env, ``own``, with the variables from ``restored`` that it lacks.

    Variables that describe the lost server, such as its name and address, are not taken over.
    """
    variables = environment_file.parse(restored)[0]
    if not own.strip() and OF_THE_MACHINE.isdisjoint(variables):
        return restored
    settled = OF_THE_MACHINE.union(environment_file.parse(own)[0])
    lines = "".join(
        '{}="{}"\n'.format(name, re.sub(r'["\\`$]', r"\\\g<0>", value))
        for name, value in variables.items()
        if name not in settled
    )
    return f"{own}\n{lines}" if own and lines else own + lines


def move_paths(text: str, moves: Mapping[str, str]) -> str:
    """Return ``text`` with each complete path that is a key of ``moves`` replaced by its value."""
    paths = [re.escape(former) for former, path in moves.items() if former != path]
    if not paths:
        return text
    whole = rf"(?<![\w./-])({'|'.join(paths)})/?(?![\w./-])"
    return re.sub(whole, lambda match: moves[match[1]], text)


def move_listeners(settings: str, address_for: Callable[[str], str]) -> str:
    """Replace each LISTEN_ADDRESS of an oned.conf by the result of ``address_for``."""

    def move(match: re.Match[str]) -> str:
        """Return a matched setting with its new address. A matched comment stays unchanged."""
        address = match[2] and address_for(match[2])
        return match[0] if address == match[2] else f'{match[1]}"{address}"'

    return _LISTEN_ADDRESS.sub(move, settings)
