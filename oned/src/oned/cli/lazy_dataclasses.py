"""Compiles the generated methods of dataclasses on first use, instead of during the import.

A server defines about 300 dataclasses. Compiling up to six methods for each takes a sixth of its
start, although most are never called. A later compilation takes about 0.2 ms, and reads no file.

This replaces the private ``dataclasses._create_fn``, so it is limited to Python 3.11 and 3.12,
whose code no longer changes. On later versions it does nothing.
"""

from __future__ import annotations

import dataclasses
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from types import FunctionType
from typing import Any

_IS_SUPPORTED = sys.version_info < (3, 13)


@contextmanager
def compiled_on_first_use() -> Iterator[None]:
    """Defer compiling the methods of the dataclasses that are defined within this block.

    Does nothing on a Python version for which this is not supported.
    """
    if not _IS_SUPPORTED:
        yield
        return
    namespace = vars(dataclasses)
    create = namespace["_create_fn"]

    def defer(name: str, *arguments: Any, **options: Any) -> _LazyMethod:
        """Return a placeholder that compiles the method ``name`` on first use."""
        return _LazyMethod(name, partial(create, name, *arguments, **options))

    namespace["_create_fn"] = defer
    try:
        yield
    finally:
        namespace["_create_fn"] = create


class _LazyMethod:
    """A placeholder in a class. Its first lookup replaces it with the compiled method."""

    def __init__(self, name: str, create: Callable[[], FunctionType]) -> None:
        """Create a placeholder for the method ``name``, which ``create`` will compile."""
        self.__name__ = name
        self._create = create
        self._function: FunctionType | None = None

    def _compiled(self) -> FunctionType:
        """Return the real method, which is compiled at the first call."""
        if self._function is None:
            self._function = self._create()
        return self._function

    def __get__(self, instance: object, owner: type) -> Any:
        """Compile the method, replace this placeholder in its class, and return the bound
        method.
        """
        function = self._compiled()
        for base in owner.__mro__:
            if vars(base).get(function.__name__) is self:
                function.__qualname__ = f"{base.__qualname__}.{function.__name__}"
                setattr(base, function.__name__, function)
        return function.__get__(instance, owner)

    def __call__(self, *arguments: Any) -> Any:
        """Compile the method if necessary, and call it.

        This is needed for ``__repr__``: ``dataclasses`` calls it through a wrapper, which bypasses
        ``__get__``.
        """
        return self._compiled()(*arguments)
