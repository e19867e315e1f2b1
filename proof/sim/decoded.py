"""Checks that no handler can change what another reads through the cache of decoded objects.

Each entry is compared with a new decoding of its body, before it is dropped and when a run ends.
"""

from collections.abc import Callable, Iterator
from typing import Any

from oned.model.pools.decoded import CACHE, Decoded, Values
from oned.template import Template
from proof.sim.rules import Rules

RULE = "a cached object equals its stored body"


def differences(body: str) -> Iterator[str]:
    """Describe each attribute in which a cached body's next object would differ from that body."""
    if body in CACHE.entries:
        model: Any
        model, values, _ = CACHE.entries[body]
        cached, stored = map(model.KIND.copied, (values, model.KIND.decode(body)))
        for name, value in stored.items():
            if _comparable(cached[name]) != _comparable(value):
                yield f"{model.__name__}.{name} is {cached[name]!r}, but stored as {value!r}"


def _comparable(value: object) -> object:
    if isinstance(value, Template):
        return [*value], value.to_xml()
    return value, type(value) is bool


def watch(rules: Callable[[], Rules]) -> None:
    """Empty the cache, and from now on check each entry that a write replaces."""

    def put(model: type, body: str, values: Values, former: str = "") -> None:
        _check(rules(), former, body)
        Decoded.put(CACHE, model, body, values, former)

    CACHE.clear()
    vars(CACHE)["put"] = put


def unwatch() -> None:
    vars(CACHE).pop("put", None)


def check_all(rules: Rules) -> None:
    """Check the entries, and empty the cache, so that none is checked twice."""
    _check(rules, *CACHE.entries)
    CACHE.clear()


def _check(rules: Rules, *bodies: str) -> None:
    for body in bodies:
        for text in differences(body):
            rules.broken(RULE, text)
