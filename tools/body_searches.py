"""Refuses code that searches stored XML as text, where a user's text can pass for markup.

Such code uses ``oned.model.pools.paths``, or ``oned.model.pools.search`` instead of SQL.
"""

import ast
import re
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path

from tools.commands import ROOT

SOURCE = ROOT / "oned/src/oned"

READER = tuple(
    f"model/pools/{name}.py" for name in ("differences", "markup", "paths", "search", "xml")
)
WITHOUT_BODIES = ("agent/",)
"""It runs on hosts, which never get a body."""

EXCEPTIONS = {
    "importing/fast_templates.py": "parses OpenNebula's bodies, which it must also check to be XML",
    "model/accounts/stored_secrets.py:_ASSIGNMENT": "searches a text, and stops at its end",
    "model/accounts/stored_secrets.py:_DOMAIN_PASSWORD": "searches a text, and stops at its end",
    "model/calls/tasks.py:_BEGINNING": "searches a new log line, whose text is escaped, not CDATA",
    "model/common/weak_references.py:_IF_CONTAINS": "only skips bodies; a path verifies the rest",
    "model/tables/series.py:Series": "only skips pieces; its caller parses those that remain",
    "resources/federation/secrets.py:_named_in": "searches arguments and events, of any form",
    "resources/images/model.py:SOURCE_END": "a released index; no CDATA can precede SOURCE",
    "resources/vms/history/lines.py:_NEWEST": "only skips lines, and parses those that remain",
    "template/model.py:Template": "only skips parsing where a name occurs nowhere",
    "template/xml.py:parse_stored": "only guesses where a piece ends, and then parses all of it",
    "template/xml.py:_WRITTEN": "parses a template from its first character to its last",
}
"""The reason for each file, or top-level name in a file, that may search all the same."""

_JSON_BODIES = re.compile(r"\b(open_orders|firewall_ports)\b")
"""The tables whose column ``body`` is searched, and is not XML."""

_STRING_METHODS = frozenset(
    """count endswith find index lstrip partition removeprefix removesuffix replace rfind rindex
    rpartition rsplit rstrip split startswith strip __contains__""".split()  # noqa: SIM905
)
_PATTERN_METHODS = frozenset(
    {"compile", "findall", "finditer", "fullmatch", "match", "search", "split", "sub", "subn"}
)
_CDATA_END = "]]>"
"""Code that writes a text may test for this, or replace it."""
_VALUE = "{}"
"""Stands for what an f-string inserts."""
# Names in bodies are capitals. Tags in small letters are those of XML-RPC, HTML or libvirt.
_MARKUP = re.compile(
    r"</?(?:\(\?:|[(\[])*(?:[A-Z][A-Z0-9_]*+(?![a-z])|\{\w*\}|%s|\\w)|^</$|<!\\?\[CDATA|\]\\?\]>"
)
_NAMED_GROUP = re.compile(r"\(\?P?<")
_COLUMN = r"(?:CAST\s*\(\s*)?(?:\w+\.)?body\b"
_SQL = re.compile(
    rf"\b(?:instr|substr(?:ing)?|replace|[lr]?trim|like|glob)\s*\((?:[^(),]*,\s*)?{_COLUMN}"
    rf"|\bbody\)?\s+(?:NOT\s+)?(?:LIKE|GLOB|REGEXP|MATCH)\s+[?':{{]"
    r"|\bbody AS (?:BLOB|TEXT)\) AS\b",
    re.IGNORECASE,
)
_SQL_SEARCH = re.compile(r"\binstr\s*\(|\b(?:LIKE|GLOB)\s+'")


class _Module:
    """Follows names to what is assigned to them, whatever their scope."""

    def __init__(self, tree: ast.Module) -> None:
        self._assigned: dict[str, list[ast.expr]] = {}
        for node in ast.walk(tree):
            if isinstance(node, ast.Assign):
                for target in node.targets:
                    self._assign(target, node.value)
            elif isinstance(node, ast.AnnAssign | ast.NamedExpr) and node.value:
                self._assign(node.target, node.value)
            elif isinstance(node, ast.For | ast.comprehension):
                self._assign(node.target, node.iter)

    def _assign(self, target: ast.expr, value: ast.expr) -> None:
        if isinstance(target, ast.Name):
            self._assigned.setdefault(target.id, []).append(value)
        elif isinstance(target, ast.Tuple) and isinstance(value, ast.Tuple):
            for pair in zip(target.elts, value.elts, strict=False):
                self._assign(*pair)

    def texts(self, node: ast.AST, seen: frozenset[str] = frozenset()) -> Iterator[str]:
        """Yield the literal texts that an expression is made of."""
        if (text := _literal(node)) is not None:
            yield text
        parts: list[ast.AST] = []
        if isinstance(node, ast.Name) and node.id not in seen:
            parts, seen = [*self._assigned.get(node.id, ())], seen | {node.id}
        elif isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute):
            if node.func.attr in ("format", "join", "encode", "escape"):
                parts = [node.func.value, *node.args]
        elif isinstance(node, ast.JoinedStr):
            parts = [it.value for it in node.values if isinstance(it, ast.FormattedValue)]
        elif isinstance(node, ast.BinOp | ast.IfExp | ast.Tuple | ast.List | ast.Set):
            parts = [*ast.iter_child_nodes(node)]
        elif isinstance(node, ast.GeneratorExp | ast.ListComp):
            parts = [node.elt]
        for part in parts:
            yield from self.texts(part, seen)

    def has_markup(self, node: ast.AST) -> bool:
        return any(_MARKUP.search(_NAMED_GROUP.sub("", text)) for text in self.texts(node))

    def searches(self, node: ast.AST) -> str | None:
        """Say how a node searches, if it does."""
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.args:
            name = node.func.attr
            is_pattern = name in _PATTERN_METHODS and ast.unparse(node.func.value) == "re"
            if name == "replace" and _literal(node.args[0]) == _CDATA_END:
                return None
            if (is_pattern or name in _STRING_METHODS) and self.has_markup(node.args[0]):
                return f"{name}() looks for markup"
        elif isinstance(node, ast.Compare) and isinstance(node.ops[0], ast.In | ast.NotIn):
            if _literal(node.left) != _CDATA_END and self.has_markup(node.left):
                return "'in' looks for markup"
        elif (text := _literal(node)) and not _JSON_BODIES.search(text):
            if _SQL.search(text) or (_SQL_SEARCH.search(text) and _MARKUP.search(text)):
                return "SQL searches a body"
        return None


def _literal(node: ast.AST) -> str | None:
    if isinstance(node, ast.JoinedStr):
        return "".join(_literal(each) or _VALUE for each in node.values)
    if isinstance(node, ast.BinOp) and isinstance(node.op, ast.Add):
        return (_literal(node.left) or _VALUE) + (_literal(node.right) or _VALUE)
    if isinstance(node, ast.Constant) and isinstance(node.value, str | bytes):
        return node.value if isinstance(node.value, str) else node.value.decode("latin-1")
    return None


def searches(source: str) -> list[tuple[int, str, str]]:
    """Return the line, the top-level name and a description of each search in a module."""
    tree = ast.parse(source)
    module, found = _Module(tree), {}
    for top in tree.body:
        name = ast.unparse(top.targets[0]) if isinstance(top, ast.Assign) else ""
        for node in ast.walk(top):
            if isinstance(node, ast.expr) and (how := module.searches(node)):
                found[node.lineno] = (node.lineno, getattr(top, "name", name), how)
    return sorted(found.values())


def complaints(source: Path = SOURCE, exceptions: Mapping[str, str] = EXCEPTIONS) -> Iterator[str]:
    unused = set(exceptions)
    for file in sorted(source.rglob("*.py")):
        path = file.relative_to(source).as_posix()
        if path.startswith((*READER, *WITHOUT_BODIES)):
            continue
        for line, name, how in searches(file.read_text()):
            if allowed := {path, f"{path}:{name}"} & exceptions.keys():
                unused -= allowed
            else:
                yield f"{file}:{line}: {how}. Use oned.model.pools.paths or .search"
    for each in sorted(unused):
        yield f"{each} searches nothing. Remove it from EXCEPTIONS in tools/body_searches.py"


if __name__ == "__main__":
    sys.exit("\n".join(complaints()) or None)
