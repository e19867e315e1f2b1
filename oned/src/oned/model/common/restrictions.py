"""Finds and compares the restricted attributes of templates. A path is NAME or VECTOR/ITEM."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from functools import lru_cache

from oned.config.restricted import BANDWIDTH_LIMITS, FILTERS, IMPLIED
from oned.model.access.acl import ObjectType
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure
from oned.model.common import checks, references
from oned.model.pools.objects import MODELS
from oned.template import Template, Value

_NICS = ("NIC", "NIC_ALIAS")
_FOR_ONE_NETWORK = (*FILTERS, *BANDWIDTH_LIMITS, "MAC", "EXTERNAL")
_CHOOSING = ("NETWORK_ID", "NETWORK", "NETWORK_UID", "NETWORK_UNAME", "SCHED_REQUIREMENTS")


def paths(call: Call, prefix: str) -> tuple[str, ...]:
    """The paths in ``<prefix>_RESTRICTED_ATTR``, also for an administrator."""
    names = call.config.restricted_attributes.get(prefix, ())
    return (*names, *[implied for name, implied in IMPLIED.items() if name in names])


def values(template: Template, path: str) -> list[Value]:
    """The values that a path names: an attribute, or items of its vectors."""
    name, _, item = path.partition("/")
    if not item:
        return template.values(name)
    if item == "*":
        return list(template.vectors(name))
    return [vector[item] for vector in template.vectors(name) if item in vector]


def present(guarded: Collection[str], *templates: Template) -> list[str]:
    """The paths whose attribute one of the templates has. No other can have a value."""
    names = {name for template in templates for name in template.names()}
    return [path for path, name in _attribute_names(tuple(guarded)) if name in names]


@lru_cache(maxsize=64)
def _attribute_names(guarded: tuple[str, ...]) -> list[tuple[str, str]]:
    return [(path, path.partition("/")[0].upper()) for path in guarded]


def added(call: Call, guarded: Collection[str], new: Template, old: Template) -> Iterator[str]:
    """Yield the paths at which ``new`` has a value that is not in the same place in ``old``.

    An administrator sets the items of a vector together, and those of a NIC for its network.
    """
    by_vector: dict[str, list[str]] = {}
    for path in guarded:
        name, _, item = path.partition("/")
        if item not in ("", "*"):
            by_vector.setdefault(name, []).append(item)
        elif not set(values(new, path)) <= set(values(old, path)):
            yield path
    for name, keys in by_vector.items():
        known = [it for it in old.vectors(name) if not it.keys().isdisjoint(keys)]
        for vector in new.vectors(name):
            own = {key: vector[key] for key in keys if key in vector}
            alike = (it for it in known if own.items() <= it.items())
            bound = name in _NICS and any(_is_for_one_network(own, key) for key in own)
            if own and not any(not bound or _has_network_of(call, vector, it) for it in alike):
                missing = [key for key in own if all(it.get(key) != own[key] for it in known)]
                yield f"{name}/{(missing or list(own))[0]}"
                break


def _is_for_one_network(nic: Mapping[str, str], key: str) -> bool:
    """A filter that is on grants nothing."""
    return key in _FOR_ONE_NETWORK and not (key in FILTERS and checks.is_yes(nic, key))


def _has_network_of(call: Call, nic: Mapping[str, str], original: Mapping[str, str]) -> bool:
    wanted = _network(call, original)
    return wanted == {} or wanted == _network(call, nic)


def _network(call: Call, nic: Mapping[str, str]) -> int | dict[str, str]:
    """The ID of a NIC's network, or else the items that limit its choice."""
    with suppress(Failure):
        return references.find_id(call, MODELS[ObjectType.NET].KIND, nic, call.caller.uid)
    return {key: nic[key] for key in _CHOOSING if nic.get(key)}
