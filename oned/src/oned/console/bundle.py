"""Joins the console's JavaScript modules into one script.

With ``modulepreload`` instead, the first page of ``benchmarks.console`` appears about 15 % later.
The modules stay valid on their own, and may use only the forms of ``import`` and ``export`` below.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Collection, Mapping
from graphlib import TopologicalSorter

_IMPORT = re.compile(r'^import (\{[\w, ]+\}) from "([\w./]+)";$', re.MULTILINE)
_EXPORT = re.compile(r"^export (?=(?:const|function|async function) (\w+))", re.MULTILINE)
_OTHER_FORM = re.compile(r"^(?:import|export)\b.*", re.MULTILINE)


def join(sources: Mapping[str, str], apart: Collection[str]) -> str:
    """Return a module for the top directory that runs each source in a scope of its own.

    Args:
        sources: by path.
        apart: the paths of those that it imports instead.

    Raises:
        ValueError: a source uses another form, or the imports have a cycle.
    """
    needs = {
        path: [_resolved(path, found[2]) for found in _IMPORT.finditer(text)]
        for path, text in sources.items()
        if path not in apart
    }
    parts = [
        f'import * as {_name(path)} from "./{path}";'
        if path in apart
        else _scoped(path, sources[path])
        for path in TopologicalSorter(needs).static_order()
    ]
    return "\n".join(parts)


def _scoped(path: str, text: str) -> str:
    exported = ", ".join(_EXPORT.findall(text))
    text = _IMPORT.sub(lambda it: f"const {it[1]} = {_name(_resolved(path, it[2]))};", text)
    text = _EXPORT.sub("", text)
    if other := _OTHER_FORM.search(text):
        raise ValueError(f"{path} cannot be joined: {other[0]}")
    return f"const {_name(path)} = (() => {{\n{text}\nreturn {{ {exported} }};\n}})();"


def _resolved(importer: str, target: str) -> str:
    return posixpath.normpath(posixpath.join(posixpath.dirname(importer), target))


def _name(path: str) -> str:
    return re.sub(r"\W", "_", path)
