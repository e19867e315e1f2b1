"""Reads the usual body of a simple kind with one regular expression instead of an XML parser.

Without it, the writes of 64 clients in ``benchmarks.together`` cost the leader 15 % more CPU time.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any

from oned.model.pools.elements import Element


class PlainBodies:
    """The fast path of one kind. It applies only if every element declares a plain form."""

    def __init__(self, root: str, elements: Sequence[Element]) -> None:
        forms = [(each.name, each.plain) for each in elements if each.plain]
        self._readers = [(at, name, form.read) for at, (name, form) in enumerate(forms, 1)]
        self._pattern = None
        if len(forms) == len(elements):
            inner = "".join(form.pattern for _, form in forms)
            self._pattern = re.compile(f"<{root}>{inner}</{root}>", re.DOTALL)

    def read(self, body: str) -> dict[str, Any] | None:
        """Return the attributes of an object, or None if its body needs the XML parser."""
        if self._pattern is None or not (found := self._pattern.fullmatch(body)):
            return None
        return {name: read(found[at]) for at, name, read in self._readers}
