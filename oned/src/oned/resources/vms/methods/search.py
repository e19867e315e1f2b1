"""The query of ``one.vmpool.info``, such as ``VM.NAME=web&VM.TEMPLATE.NIC[*].IP=10.0.``."""

import re
from typing import Any, cast

from lxml import etree

from oned.model.calls.failures import wrong_parameter

QUERY_MAX = 1024
TERMS_MAX = 16

_STEP = re.compile(r"([A-Za-z_]\w*|\*)(?:\[(?:\*|(\d{1,6}))\])?", re.ASCII)
_SAMPLED = re.compile(r"\*|MONITORING|LAST_POLL")
_LITERAL = re.compile(r"""[^&<>"'\r\n]+""")
"""Text that XML stores as it is."""


class Query:
    """Terms that must all match: an optional path, and a part of its value with ``%`` as wildcard.

    Attributes:
        in_name: texts that the name of each matching VM contains.
        reads_samples: a term may match in what monitoring adds to a VM's stored XML.

    Raises:
        Failure: the text is malformed or too long.
    """

    def __init__(self, text: str) -> None:
        """Parse the terms of a query, or raise ``Failure`` if it is malformed or too long."""
        terms = text.split("&", TERMS_MAX)
        if len(text) > QUERY_MAX or len(terms) > TERMS_MAX:
            raise wrong_parameter(
                f"A search has at most {QUERY_MAX} characters and {TERMS_MAX} terms"
            )
        parsed = [_term(each) for each in terms]
        self._terms = [(etree.XPath("/".join([".", *path])), pieces) for path, pieces in parsed]
        self._literals = [
            literal for _, pieces in parsed for it in pieces for literal in _LITERAL.findall(it)
        ]
        self.in_name = [max(it, key=len) for path, it in parsed if it and path == ["NAME"]]
        self.reads_samples = any(not path or _SAMPLED.match(path[0]) for path, _ in parsed)
        self._parser = etree.XMLParser(huge_tree=True, resolve_entities=False)

    def may_match(self, body: str) -> bool:
        """Return False if a VM's XML lacks a text that a match needs. It is not parsed."""
        return all(map(body.__contains__, self._literals))

    def matches(self, body: str) -> bool:
        """Whether a VM's XML matches. A path to a vector searches all of its values."""
        if not self.may_match(body):
            return False
        vm = etree.fromstring(body, self._parser)
        return all(
            any(
                _contains(node.text or "", pieces)
                for element in cast("list[Any]", path(vm))
                for node in element.iter()
            )
            for path, pieces in self._terms
        )


def _term(text: str) -> tuple[list[str], list[str]]:
    """Parse ``PATH=value`` into the steps of an XPath, and the pieces between ``%`` wildcards.

    A term without a path searches the entire VM. Raises ``Failure`` for a malformed path.
    """
    key, value = text.split("=", 1) if "=" in text else ("*", text)
    root, *names = key.strip().upper().split(".")
    steps = [step for name in names if (step := _STEP.fullmatch(name))]
    if root not in {"VM", "*"} or len(steps) < len(names):
        raise wrong_parameter(f'The search term "{text}" must have the form VM.PATH=value')
    path = [f"{step[1]}[{int(step[2]) + 1}]" if step[2] else step[1] for step in steps]
    return path, [*filter(None, value.split("%"))]


def _contains(text: str, pieces: list[str]) -> bool:
    """Return True if ``text`` contains all pieces in order, without overlap."""
    at = 0
    for piece in pieces:
        if (at := text.find(piece, at)) < 0:
            return False
        at += len(piece)
    return True
