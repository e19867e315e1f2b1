"""Describes the Python names that modules export, and finds what has been lost of a description.

A name is exported if its module lists it in ``__all__``. The groups and their names are:

    oned.node.*       Node                  what ``from oned.node import *`` gives
    oned.node.Node    (store,*,metrics=)    the signature; ``=`` marks an optional parameter
                      status                a field, property or constant
                      await:read(index)     a method, here one that is awaited

Run as a program, it describes the sources below the given folders, which may be an earlier
release's. So it imports nothing from the two distributions.
"""

from __future__ import annotations

import dis
import inspect
import json
import re
import sys
from collections.abc import Iterable, Iterator
from enum import Enum
from functools import cache
from importlib import import_module
from inspect import Parameter, Signature
from pathlib import Path
from types import FunctionType, MethodType
from typing import Any

POSITIONS = "positions"
"""Stands for the order of a function's parameters."""

_PACKAGES = ("oned", "onezone_operator")
_SPECIAL = "aenter aexit aiter bool call contains enter exit getitem iter len setitem"
_PROTOCOLS = {f"__{each}__" for each in _SPECIAL.split()}
"""Python calls these methods, so only their presence is recorded."""
_AWAIT = "await:"
_MISSING = object()


def describe(sources: Iterable[Path]) -> Iterator[tuple[str, str]]:
    """Yield groups and names. An object with several paths is described under the shortest."""
    paths = {}
    for source in sources:
        for file in source.rglob("*.py"):
            if "__all__" in file.read_text():
                module = ".".join(file.relative_to(source).with_suffix("").parts)
                module = module.removesuffix(".__init__")
                for name in vars(import_module(module)).get("__all__", ()):
                    yield f"{module}.*", name
                    paths[f"{module}.{name}"] = getattr(import_module(module), name)
    seen = set()
    for path in sorted(paths, key=lambda it: (it.count("."), it)):
        if id(found := paths[path]) not in seen and _is_ours(found):
            seen.add(id(found))
            yield from ((path, each) for each in describe_object(found))


def describe_object(found: object) -> Iterator[str]:
    """Yield the signature of a function or class, and the members of a class."""
    if (signature := _signature(found)) is not None:
        yield _render("", found, signature)
    for name in sorted(_members(found)):
        stored = inspect.getattr_static(found, name, None)
        if str(getattr(getattr(stored, "fget", stored), "__module__", "")).endswith("finder"):
            continue  # An alias, which the release that had the name describes.
        yield name if (it := _method(found, name)) is None else _render(name, *it)


def lost(group: str, name: str) -> set[str]:
    """Return what no longer works as described: ``name``, ``method()``, ``method(keyword)``."""
    module, _, last = group.rpartition(".")
    if last == "*":
        return {name} - starred(module)
    found = getattr(import_module(module), last, _MISSING)
    # The module's own group reports a missing object.
    return set() if found is _MISSING else lost_of(found, name)


def lost_of(found: Any, name: str) -> set[str]:
    """The same for one name that ``describe_object`` gave."""
    member, is_called, parameters = name.removeprefix(_AWAIT).removesuffix(")").partition("(")
    if member and not hasattr(found, member) and member not in _members(found):
        return {member}
    now = _method(found, member) if member else (found, _signature(found))
    if not is_called:
        return {member} if now else set()
    function, signature = now or (None, None)
    if function is None or signature is None:
        return {f"{member}()"}
    is_awaited = inspect.iscoroutinefunction(inspect.unwrap(function))
    if name.startswith(_AWAIT):
        is_awaited |= bool(re.search("Future|Awaitable", str(signature.return_annotation)))
    if is_awaited != name.startswith(_AWAIT):
        return {f"{member}()"}
    wrapper = function.__init__ if inspect.isclass(function) else function
    renamed = getattr(wrapper, "former_keywords", {})  # The compat modules set it.
    return {f"{member}({each})" for each in _refused(_parse(parameters, renamed), signature)}


@cache
def starred(module: str) -> set[str]:
    """Return what ``from module import *`` gives."""
    given: dict[str, object] = {}
    exec(f"from {module} import *", given)  # noqa: S102  # the name of one of our modules
    return set(given)


def _is_ours(found: object) -> bool:
    is_code = inspect.isclass(found) or inspect.isroutine(found)
    return is_code and str(found.__module__).partition(".")[0] in _PACKAGES


@cache
def _members(found: Any) -> set[str]:
    names: set[str] = set()
    for each in filter(_is_ours, getattr(found, "__mro__", ())):
        names.update(vars(each), inspect.get_annotations(each), getattr(each, "__members__", ()))
        if inspect.isfunction(init := inspect.unwrap(vars(each).get("__init__", int))):
            names.update(it.argval for it in dis.Bytecode(init) if it.opname == "STORE_ATTR")
    # pydantic adds its own names to each model.
    return {it for it in names if it in _PROTOCOLS or not it.startswith(("_", "model_"))}


def _method(owner: Any, name: str) -> tuple[Any, Signature] | None:
    """Return a method, and its signature without ``self``."""
    found: Any = getattr(owner, name, None)
    if name in _PROTOCOLS or type(found) not in (FunctionType, MethodType):
        return None
    if isinstance(inspect.getattr_static(owner, name), (classmethod, staticmethod)):
        return found, inspect.signature(found)
    if any(name in inspect.get_annotations(it) for it in owner.__mro__):
        return None  # A field, whose default is a function.
    return found, inspect.signature(found.__get__(owner))


def _signature(found: Any) -> Signature | None:
    """Return None where Python, and not the project, defines it."""
    if inspect.isclass(found):
        if issubclass(found, (Enum, dict)) or getattr(found, "_is_protocol", False):
            return None
        if issubclass(found, BaseException) and not inspect.isfunction(found.__init__):
            return None
    try:
        return inspect.signature(found)
    except (TypeError, ValueError):
        return None


def _render(name: str, function: object, signature: Signature) -> str:
    bare = [
        Parameter(it.name, it.kind, default=it.empty if it.default is it.empty else None)
        for it in signature.parameters.values()
        if it.default is it.empty or not it.name.startswith("_")
    ]
    text = str(Signature(bare)).replace("=None", "=").replace(" ", "")
    return f"{_AWAIT if inspect.iscoroutinefunction(function) else ''}{name}{text}"


def _parse(parameters: str, renamed: dict[str, str]) -> Signature:
    text = re.sub(r"\w+", lambda it: renamed.get(it[0], it[0]), parameters).replace("=", "=None")
    return inspect.signature(eval(f"lambda {text}: None"))  # noqa: S307  # from the record


def _refused(former: Signature, now: Signature) -> Iterator[str]:
    """Yield the parameters for which a former call fails, or means something else."""
    kinds = {it.kind for it in now.parameters.values()}
    in_order = [it for it in now.parameters.values() if it.kind <= it.POSITIONAL_OR_KEYWORD]
    given = set()
    for at, each in enumerate(former.parameters.values()):
        if each.kind in (each.VAR_POSITIONAL, each.VAR_KEYWORD):
            yield from [each.name] if each.kind not in kinds else []
            continue
        name = each.name
        if each.kind is each.POSITIONAL_ONLY and at < len(in_order):
            name = in_order[at].name
        elif each.kind is not each.POSITIONAL_ONLY and not _takes_keyword(now, name):
            yield name
        if each.kind is not each.KEYWORD_ONLY:
            fits = in_order[at].name == name if at < len(in_order) else each.VAR_POSITIONAL in kinds
            yield from [] if fits else [POSITIONS]
        if each.default is each.empty:
            given.add(name)
    for each in now.parameters.values():
        if each.default is each.empty and each.kind not in (each.VAR_POSITIONAL, each.VAR_KEYWORD):
            yield from {each.name} - given


def _takes_keyword(signature: Signature, name: str) -> bool:
    try:
        signature.bind_partial(**{name: None})
    except TypeError:
        return False
    return True


if __name__ == "__main__":
    json.dump(sorted(describe(map(Path, sys.argv[1:]))), sys.stdout)
