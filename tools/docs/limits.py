"""The page of limits: the text of ``limits.txt``, with the numbers from the code.

``{oned.api.bodies.SMALL}`` stands for that constant, and ``{config.xmlrpc.max_conn}`` for that
setting's default. ``{… size}`` shows a number of bytes as KiB or MiB.
"""

import re
from operator import attrgetter
from pathlib import Path
from pkgutil import resolve_name

from oned.config import Config


def _shown(placeholder: re.Match[str]) -> str:
    name = placeholder[1]
    setting = name.removeprefix("config.")
    value = resolve_name(name) if setting == name else attrgetter(setting)(Config())
    if not placeholder[2]:
        return f"{value:,}".removesuffix(".0")
    return f"{value / 2**20:g} MiB" if value >= 2**20 else f"{value / 2**10:g} KiB"


def build_limits() -> str:
    """Fill in the numbers."""
    text = Path(__file__).with_suffix(".txt").read_text()
    return re.sub(r"\{([\w.]+)( size)?\}", _shown, text)
