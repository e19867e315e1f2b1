"""Joins the console's JavaScript modules into one script.

With ``modulepreload`` instead, the first page of ``benchmarks.console`` appears about 15 % later.
The modules stay valid on their own, and may use only the forms of ``import`` and ``export`` below.
"""

import posixpath
import re
from collections.abc import Collection, Mapping
from graphlib import TopologicalSorter

_IMPORT = re.compile(r'^import (\{[\w, ]+\}) from "([\w./]+)";$', re.MULTILINE)
_EXPORT = re.compile(r"^export (?=(?:const|function|async function) (\w+))", re.MULTILINE)
_OTHER_FORM = re.compile(r"^(?:import|export)\b.*", re.MULTILINE)


def join(sources: Mapping[str, str], apart: Collection[str]) -> str:
    """Return one JavaScript module that runs each source in its own scope, in import order.

    Args:
        sources: each module's text, by its path below the directory from which the result is
            served.
        apart: the paths of modules that the result imports instead of including them.

    Raises:
        ValueError: a source has an unsupported import or export, or the imports have a cycle.
    """
    needs = {
        path: [_resolved(path, match[2]) for match in _IMPORT.finditer(text)]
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
    """Rewrite a module as a constant that holds its exports, computed in a function scope.

    Raises:
        ValueError: the module has an unsupported import or export.
    """
    exported = ", ".join(_EXPORT.findall(text))
    text = _IMPORT.sub(
        lambda match: f"const {match[1]} = {_name(_resolved(path, match[2]))};", text
    )
    text = _EXPORT.sub("", text)
    if other := _OTHER_FORM.search(text):
        raise ValueError(f"{path} cannot be joined: {other[0]}")
    return f"const {_name(path)} = (() => {{\n{text}\nreturn {{ {exported} }};\n}})();"


def _resolved(importer: str, target: str) -> str:
    """Resolve the relative import path ``target`` against the importing module's path."""
    return posixpath.normpath(posixpath.join(posixpath.dirname(importer), target))


def _name(path: str) -> str:
    """Return the JavaScript identifier that holds a module's exports in the bundle."""
    return re.sub(r"\W", "_", path)
