"""Finds and compares restricted attributes, which only administrators may set in a template.

They are named by *attribute paths*: NAME, VECTOR/ITEM, or ``VECTOR/*`` for an entire vector.
"""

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
    """Return the paths in the setting ``<prefix>_RESTRICTED_ATTR``, and those that they imply.

    The result does not depend on the caller: administrators are not exempted here.
    """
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
    """Return the paths in ``guarded`` whose top-level attribute is in one of the templates."""
    names = {name for template in templates for name in template.names()}
    return [path for path, name in _attribute_names(tuple(guarded)) if name in names]


@lru_cache(maxsize=64)
def _attribute_names(guarded: tuple[str, ...]) -> list[tuple[str, str]]:
    """Pair each path with the upper-case name of its top-level attribute."""
    return [(path, path.partition("/")[0].upper()) for path in guarded]


def added(call: Call, guarded: Collection[str], new: Template, old: Template) -> Iterator[str]:
    """Yield the paths in ``guarded`` at which ``new`` has a value that ``old`` does not have.

    For VECTOR/ITEM paths, all restricted items of a new vector must occur together in one old
    vector, because an administrator set them together. A NIC with a MAC, a bandwidth limit or a
    similar item must also keep that old vector's network. At most one VECTOR/ITEM path is yielded
    per vector name.
    """
    by_vector: dict[str, list[str]] = {}
    for path in guarded:
        name, _, item = path.partition("/")
        if item not in ("", "*"):
            by_vector.setdefault(name, []).append(item)
        elif not set(values(new, path)) <= set(values(old, path)):
            yield path
    for name, keys in by_vector.items():
        known = [original for original in old.vectors(name) if not original.keys().isdisjoint(keys)]
        for vector in new.vectors(name):
            own = {key: vector[key] for key in keys if key in vector}
            alike = (original for original in known if own.items() <= original.items())
            bound = name in _NICS and any(_is_for_one_network(own, key) for key in own)
            if own and not any(
                not bound or _has_network_of(call, vector, original) for original in alike
            ):
                missing = [
                    key for key in own if all(original.get(key) != own[key] for original in known)
                ]
                yield f"{name}/{(missing or list(own))[0]}"
                break


def _is_for_one_network(nic: Mapping[str, str], key: str) -> bool:
    """Return True if a user may keep the NIC's restricted item ``key`` only on the same network.

    This applies to MAC, EXTERNAL, bandwidth limits and disabled spoofing filters. An enabled filter
    is permitted on any network, because it grants nothing.
    """
    return key in _FOR_ONE_NETWORK and not (key in FILTERS and checks.is_yes(nic, key))


def _has_network_of(call: Call, nic: Mapping[str, str], original: Mapping[str, str]) -> bool:
    """Return True if ``nic`` selects the same network as ``original``, or ``original`` names
    none.
    """
    wanted = _network(call, original)
    return wanted == {} or wanted == _network(call, nic)


def _network(call: Call, nic: Mapping[str, str]) -> int | dict[str, str]:
    """Return the ID of a NIC's network or, if it cannot be resolved, the items that select it."""
    with suppress(Failure):
        return references.find_id(call, MODELS[ObjectType.NET].KIND, nic, call.caller.uid)
    return {key: nic[key] for key in _CHOOSING if nic.get(key)}
