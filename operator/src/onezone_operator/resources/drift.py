"""Detects how a live object differs from its desired manifest.

An object is in sync if it contains everything in the manifest (others may add to it), and was last
applied from that same manifest (a removed field shows only in the hash). What admission has
rewritten is no difference: see ``resources.rewrites``.
"""

from collections.abc import Iterator
from typing import Any, NamedTuple

from onezone_operator import naming
from onezone_operator.models.observed import Manifest
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.quantity import are_equal
from onezone_operator.resources.children import Shape, build_sized_stateful_set
from onezone_operator.resources.rewrites import Rewrites, build_rewrite, read_rewrites

_IDENTITY = frozenset({"apiVersion", "kind"})

_NEVER_REWRITTEN = ("data", "metadata.resourceVersion", f"metadata.annotations.{naming.GROUP}/")
"""Paths that carry the operator's own decisions, so that no other value will do."""


class _Difference(NamedTuple):
    path: str
    desired: Any
    live: Any
    text: str


def find_drift(desired: Manifest, live: Manifest | None) -> tuple[str, ...]:
    """Return a message for each field of ``desired`` that differs in ``live``.

    Changes by admission that are recorded in the annotation of ``live`` do not count. Return
    ("missing",) if ``live`` is None.
    """
    if live is None:
        return ("missing",)
    rewrites = read_rewrites(live)
    return tuple(
        f"{path} {text}"
        for path, wanted, actual, text in _compare(desired, live)
        if path not in rewrites or rewrites[path] != build_rewrite(wanted, actual)
    )


def find_rewrites(applied: Manifest, stored: Manifest) -> Rewrites:
    """Return, by path, the fields of ``applied`` that admission has changed in ``stored``.

    ``stored`` is the API server's answer to the apply. ``data``, the resourceVersion and the
    operator's own annotations are left out, so a change to them always counts as drift.
    """
    return {
        path: build_rewrite(wanted, actual)
        for path, wanted, actual, _ in _compare(applied, stored)
        if not path.startswith(_NEVER_REWRITTEN)
    }


def _compare(desired: Manifest, live: Manifest) -> Iterator[_Difference]:
    """Yield each field of ``desired`` that differs in ``live``, except apiVersion and kind."""
    wanted = {key: value for key, value in desired.items() if key not in _IDENTITY}
    return _differences(wanted, live, "")


def template_difference(zone: OneZone, live: Manifest) -> str | None:
    """Return the first difference between the spec and the live StatefulSet, if any.

    The replica count and the PVC template are ignored.
    """
    shape = Shape(
        zone_uuid="",
        replicas=live["spec"].get("replicas", 1),
        voters=1,
        bootstrap="",
        live_stateful_set=live,
    )
    drifts = find_drift(build_sized_stateful_set(zone, shape), live)
    # The hash differs too, but means nothing to a user.
    return min(drifts, key=lambda drift: naming.DESIRED_ANNOTATION in drift, default=None)


def _differences(desired: Any, live: Any, path: str) -> Iterator[_Difference]:
    """Recursively yield where ``live`` differs from ``desired``, ignoring its additional keys."""
    if isinstance(desired, dict | list) and desired == live:
        return  # the common case
    if isinstance(desired, dict):
        if not isinstance(live, dict):
            if desired:
                yield _Difference(path, desired, live, "is missing")
            return
        for key, value in desired.items():
            yield from _differences(value, live.get(key), f"{path}.{key}".lstrip("."))
    elif isinstance(desired, list):
        yield from _list_differences(desired, live or [], path)
    elif not _is_same(desired, live):
        yield _Difference(path, desired, live, f"is {live!r}, not {desired!r}")


def _list_differences(desired: list[Any], live: Any, path: str) -> Iterator[_Difference]:
    """Yield the differences of two lists, matching items by ``name``, or else by position.

    When matching by name, additional items in ``live`` are ignored.
    """
    if not isinstance(live, list):
        yield _Difference(path, desired, live, "is no list")
        return
    if desired and all(isinstance(entry, dict) and "name" in entry for entry in desired):
        # Lists of named things may get additions from others, such as an injected variable.
        named = {entry.get("name"): entry for entry in live if isinstance(entry, dict)}
        for item in desired:
            yield from _differences(item, named.get(item["name"]), f"{path}[{item['name']}]")
        return
    if len(desired) != len(live):
        yield _Difference(path, desired, live, f"has {len(live)} items, not {len(desired)}")
        return
    for index, (one, other) in enumerate(zip(desired, live, strict=True)):
        yield from _differences(one, other, f"{path}[{index}]")


def _is_same(desired: Any, live: Any) -> bool:
    """Return True if two scalars are equal, also as quantities such as 1Gi and 1024Mi.

    An absent ``live`` value equals "", 0 and False.
    """
    if desired == live and isinstance(desired, bool) == isinstance(live, bool):
        return True
    if live is None:
        # The API server leaves out what is empty.
        return desired in ("", 0, False)
    return isinstance(desired, str) and isinstance(live, str) and are_equal(desired, live)
