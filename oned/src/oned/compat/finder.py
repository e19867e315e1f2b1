"""An import hook that serves former names from a table.

A former module name gives the same object as the current one. Nothing is imported until it is used.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Mapping, Sequence
from functools import cache, wraps
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import CodeType, ModuleType
from typing import Any


class AliasFinder:
    """A finder for ``sys.meta_path``.

    Args:
        aliases: current name by former name, in one of these forms:

            "old.module": "new.module"      a module, or a package with all that is in it
            "old.package": ""               a package whose modules went to different places
            "module:old": "other:new"       a name in a module
            "package:*": "other"            a module that became a package, and where its names are
            "module:Class.old": "new"       a member of a class
            "module:Class.old": "other:new" the same, served by a function or a property
            "module:name(old)": "new"       a keyword of a function or a constructor
    """

    def __init__(self, aliases: Mapping[str, str]) -> None:
        """Index ``aliases``, which maps each former name to the current one.

        Nothing is installed yet.
        """
        self._aliases = aliases
        self._current_package = cache(self._current)
        self._attributes: dict[str, dict[str, str]] = {}
        for former, current in aliases.items():
            owner, _, name = former.rpartition(":" if ":" in former else ".")
            self._attributes.setdefault(aliases.get(owner) or owner, {})[name] = current or former

    def install(self) -> None:
        """Add this finder to ``sys.meta_path``, and add former names to modules already
        imported.
        """
        # Ahead of the standard finder, which would load a moved package's modules a second time.
        # Other import hooks keep their precedence.
        sys.meta_path.insert(sys.meta_path.index(PathFinder), self)
        for name in self._attributes.keys() & sys.modules.keys():
            self._add_attributes(sys.modules[name])

    def find_spec(
        self, name: str, path: Sequence[str] | None, _target: ModuleType | None = None, /
    ) -> ModuleSpec | None:
        """Return the spec for a former module, or for a module that needs former names added.

        Return None for any other module, which leaves it to the next finder.
        """
        current = self._current(name)
        if not current:
            return ModuleSpec(name, _EmptyLoader(name, "", self._add_attributes), is_package=True)
        if current != name:
            return _alias_spec(name, current)
        if name in self._attributes:
            spec = PathFinder.find_spec(name, path)
            if spec and isinstance(spec.loader, SourceFileLoader):
                spec.loader = _NotifyingLoader(name, spec.loader.path, self._add_attributes)
                return spec
        return None

    def _current(self, name: str) -> str:
        """Return the current name of the module ``name``, which is the same if it has not moved.

        Return "" for a former package whose modules went to different places.
        """
        if name in self._aliases:
            return self._aliases[name]
        package, _, last = name.rpartition(".")
        return f"{self._current_package(package) or package}.{last}" if package else name

    def _add_attributes(self, module: ModuleType) -> None:
        """Patch a module so that its former names, class members and keyword arguments work."""
        attributes = self._attributes[module.__name__]
        names = [alias for alias in attributes if alias.isidentifier() and ":" in attributes[alias]]

        def look_up(name: str) -> object:
            """Resolve a former name or ``__all__``, as the module's ``__getattr__``."""
            if name in attributes:
                return _resolve(attributes[name])
            if name == "__all__":
                successor = [import_module(attributes["*"])] if "*" in attributes else []
                return [
                    public for source in (module, *successor) for public in _public(source)
                ] + names
            if "*" in attributes and not name.startswith("__"):
                # `from package import submodule` asks for the attribute before it imports.
                if not PathFinder.find_spec(name, module.__path__):
                    return getattr(import_module(attributes["*"]), name)
            raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}")

        vars(module)["__getattr__"] = look_up
        if "__all__" in vars(module):
            vars(module)["__all__"] = [*module.__all__, *names]
        for former, current in attributes.items():
            if "(" in former:
                _accept_keyword(module, *former.removesuffix(")").split("("), current=current)
            elif "." in former:
                class_name, name = former.split(".")
                setattr(getattr(module, class_name), name, _Member(current))


def _resolve(path: str) -> Any:
    """Import and return the object at ``module:name``, or the module if there is no name."""
    owner, _, name = path.partition(":")
    return getattr(import_module(owner), name) if name else import_module(owner)


def _public(module: ModuleType) -> list[str]:
    """Return a module's ``__all__``, or else its names without a leading underscore."""
    return vars(module).get("__all__") or [it for it in vars(module) if not it.startswith("_")]


class _Member:
    """A descriptor that forwards a former member to another one, or to a function or property."""

    def __init__(self, current: str) -> None:
        """Create a descriptor that forwards a former class member to ``current``.

        ``current`` is another member's name, or the ``module:name`` of a function or property.
        """
        self._current = current

    def __get__(self, instance: object, owner: type) -> object:
        """Return the value of the member, function or property that replaces the former member."""
        if ":" in self._current:
            return _resolve(self._current).__get__(instance, owner)
        return getattr(owner if instance is None else instance, self._current)

    def __set__(self, instance: object, value: object) -> None:
        """Assign to the renamed member.

        Raise AttributeError if a function or property serves the alias.
        """
        if ":" in self._current:
            raise AttributeError("this attribute is computed, and cannot be set")
        setattr(instance, self._current, value)


def _accept_keyword(module: ModuleType, name: str, former: str, *, current: str) -> None:
    """Patch the function or class ``name`` to accept the keyword ``former`` for ``current``.

    This wraps the function or constructor, which must therefore not be on a hot path.
    """
    target = getattr(module, name)
    owner, name = (target, "__init__") if isinstance(target, type) else (module, name)
    function = getattr(owner, name)

    @wraps(function)
    def call(*arguments: object, **keywords: object) -> object:
        """Call the original function, with the former keyword renamed."""
        renamed = {current: keywords.pop(former)} if former in keywords else {}
        return function(*arguments, **keywords, **renamed)

    vars(call)["former_keywords"] = {former: current}
    setattr(owner, name, call)


def _alias_spec(former: str, current: str) -> ModuleSpec | None:
    """Return a spec that imports the module ``current`` as ``former``; None if it is missing."""
    from importlib.util import find_spec  # noqa: PLC0415 (only former names need it)

    spec = find_spec(current)
    if spec is None or spec.origin is None:
        return None
    return ModuleSpec(
        former,
        _AliasLoader(current, spec.origin),
        origin=spec.origin,
        is_package=spec.submodule_search_locations is not None,
    )


class _AliasLoader(SourceFileLoader):
    """Puts the current module in the place of the one that is being imported."""

    def exec_module(self, module: ModuleType) -> None:
        """Import the current module, and store it in ``sys.modules`` under the former name."""
        sys.modules[module.__name__] = import_module(self.name)

    def get_code(self, _fullname: str) -> CodeType | None:
        """Return the current module's code, for ``python -m``."""
        return super().get_code(self.name)


class _NotifyingLoader(SourceFileLoader):
    """Loads a module as usual, and then passes it to a callback."""

    def __init__(self, name: str, path: str, loaded: Callable[[ModuleType], None]) -> None:
        """Create a source loader that calls ``loaded`` with the module after executing it."""
        super().__init__(name, path)
        self._loaded = loaded

    def exec_module(self, module: ModuleType) -> None:
        """Execute the module, and then pass it to the ``loaded`` callback."""
        super().exec_module(module)
        self._loaded(module)


class _EmptyLoader(_NotifyingLoader):
    """Loads a former package that has no source any more."""

    def exec_module(self, module: ModuleType) -> None:
        """Pass the empty module to the ``loaded`` callback, without executing any code."""
        self._loaded(module)
