"""Finds where a module uses the private names of libraries, including the standard library.

The search knows no types. So a private attribute of an object other than ``self`` counts as a
library's unless the same module defines that name.
"""

import ast
import inspect
import re
from collections.abc import Iterator
from functools import cache
from pkgutil import resolve_name

_OWN_PACKAGES = ("oned", "onezone_operator")
_PRIVATE = re.compile(r"_[A-Za-z]\w*")
_DOCUMENTED = {"_asdict", "_field_defaults", "_fields", "_make", "_replace"}
_DOCUMENTED |= {"_exit", "_missing_", "_value_"}
"""Public names of named tuples, ``os`` and ``enum``, despite their underscore."""


def find(source: str) -> set[str]:
    """Return the libraries' private names that a module uses. Imports its classes' bases."""
    nodes = list(ast.walk(ast.parse(source)))
    imports = dict(_imports(nodes))
    foreign = {alias for alias, path in imports.items() if not _is_own(path)}
    classes = {node.name: node for node in nodes if isinstance(node, ast.ClassDef)}
    names = {part for alias in foreign for part in imports[alias].split(".")}
    defined: set[str] = set()
    for definition in (node for node in nodes if isinstance(node, ast.ClassDef)):
        members = set(_members(definition))
        defined |= members
        names |= members.intersection(_inherited(definition, classes, imports))
    for node in nodes:
        if isinstance(node, ast.keyword) and node.arg:
            names.add(node.arg)
        elif access := _private_access(node):
            owner, name = access
            if name not in defined or owner.partition(".")[0] in foreign:
                names.add(name)
    return set(filter(_PRIVATE.fullmatch, names)) - _DOCUMENTED


def _is_own(path: str) -> bool:
    return path.partition(".")[0] in _OWN_PACKAGES


def _imports(nodes: list[ast.AST]) -> Iterator[tuple[str, str]]:
    """Yield each imported name with the dotted path that it stands for."""
    for node in nodes:
        if isinstance(node, ast.ImportFrom):
            for alias in node.names:
                yield alias.asname or alias.name, f"{node.module}.{alias.name}"
        elif isinstance(node, ast.Import):
            for alias in node.names:
                package = alias.name.partition(".")[0]
                yield package, package
                yield alias.asname or alias.name, alias.name


def _private_access(node: ast.AST) -> tuple[str, str] | None:
    """Return the owner's source and the name, if the node accesses a private attribute."""
    match node:
        case (
            ast.Attribute(owner, name)
            | ast.Call(
                ast.Name("getattr" | "setattr" | "hasattr" | "delattr")
                | ast.Attribute(attr="__setattr__"),
                [owner, ast.Constant(str(name)), *_],
            )
            | ast.Subscript(
                ast.Call(ast.Name("vars"), [owner]) | ast.Attribute(owner, "__dict__") | owner,
                ast.Constant(str(name)),
            )
        ) if _PRIVATE.fullmatch(name):
            return ast.unparse(owner), name
        case _:
            return None


def _members(definition: ast.ClassDef) -> Iterator[str]:
    """Yield the names that a class defines, and the private ones that it uses on itself."""
    for statement in definition.body:
        if isinstance(statement, ast.FunctionDef | ast.AsyncFunctionDef):
            yield statement.name
        elif isinstance(statement, ast.AnnAssign):
            yield ast.unparse(statement.target)
        elif isinstance(statement, ast.Assign):
            yield from map(ast.unparse, statement.targets)
    for owner, name in filter(None, map(_private_access, ast.walk(definition))):
        if owner in ("self", "cls", "super()"):
            yield name


def _inherited(
    definition: ast.ClassDef, classes: dict[str, ast.ClassDef], imports: dict[str, str]
) -> Iterator[str]:
    """Yield the names that a class inherits from libraries, directly or through our classes."""
    for base in definition.bases:
        first, dot, rest = ast.unparse(base).partition("[")[0].partition(".")
        if first in imports:
            yield from _library_members(imports[first] + dot + rest)
        elif classes.get(first, definition) is not definition:
            yield from _inherited(classes[first], classes, imports)


@cache
def _library_members(path: str) -> set[str]:
    """Return the attributes that libraries give to the class at ``path``, and to its instances."""
    names: set[str] = set()
    for ancestor in getattr(resolve_name(path), "__mro__", ()):
        if not _is_own(ancestor.__module__):
            names.update(vars(ancestor))
            for method in filter(inspect.isfunction, vars(ancestor).values()):
                names.update(method.__code__.co_names)
    return names
