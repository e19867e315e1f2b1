"""Decides what the leader writes to the zone's EndpointSlice. Pure.

Raft decides who leads, and the slice only routes to it. Each writer records its term in the
annotation ``onezone.dev/term``, and never overwrites a later term. Together with compare-and-swap
on ``resourceVersion``, this stops an old leader's late write from reverting the route.
"""

import ipaddress
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from oned.base.errors import HookError

__all__ = [
    "LEADER_ANNOTATION",
    "TERM_ANNOTATION",
    "Decision",
    "Keep",
    "Me",
    "Write",
    "Yield",
    "decide",
    "decide_release",
    "decide_second",
    "term_of",
]

TERM_ANNOTATION = "onezone.dev/term"
LEADER_ANNOTATION = "onezone.dev/leader"

TERM_DIGITS = 19
"""A longer number is not a valid term."""

Slice = Mapping[str, Any]
"""An EndpointSlice of ``discovery.k8s.io/v1``, as parsed JSON."""


@dataclass(frozen=True, slots=True)
class Me:
    """This server, as the slice should name it.

    Attributes:
        name: the server's name in the zone.
        address: the pod's IP.
        node: Kubernetes node that the pod runs on, or empty when unknown. Without it a Service with
            ``externalTrafficPolicy: Local`` does not announce the address.
        port: TCP port of the API.
    """

    name: str
    address: str
    pod: str
    namespace: str
    node: str
    port: int

    def endpoint(self) -> dict[str, Any]:
        """Return this pod as a ready entry for the slice's ``endpoints``."""
        endpoint: dict[str, Any] = {
            "addresses": [self.address],
            "conditions": {"ready": True, "serving": True, "terminating": False},
            "targetRef": {"kind": "Pod", "name": self.pod, "namespace": self.namespace},
        }
        if self.node:
            endpoint["nodeName"] = self.node
        return endpoint

    def ports(self) -> list[dict[str, Any]]:
        """Return a list with the API's port. The slice's other ports belong to the operator."""
        return [{"name": "api", "port": self.port, "protocol": "TCP"}]


@dataclass(frozen=True, slots=True)
class Write:
    """Replace the slice with this one, which has the ``resourceVersion`` that was read."""

    slice: dict[str, Any]


@dataclass(frozen=True, slots=True)
class Keep:
    """The slice is already correct."""


@dataclass(frozen=True, slots=True)
class Yield:
    """The slice belongs to another leader: leave it alone.

    Attributes:
        term: the term in which the slice was written.
        leader: the server that wrote it.
    """

    term: int
    leader: str


Decision = Write | Keep | Yield


def decide(observed: Slice, *, term: int, me: Me) -> Decision:
    """Return a ``Write`` that points the slice at this server, or ``Keep`` if it does already.

    Returns ``Yield`` if the slice was written in a later term, or by another server in this one.

    Args:
        observed: the slice, with its ``metadata.resourceVersion``.
        term: the term in which this server leads.
        me: this server.

    Raises:
        HookError: the slice and this server have different address families.
    """
    metadata = observed.get("metadata") or {}
    annotations = metadata.get("annotations") or {}
    written_term = term_of(observed)
    leader = str(annotations.get(LEADER_ANNOTATION, ""))
    if written_term is not None and written_term > term:
        return Yield(written_term, leader)
    # Raft elects one leader per term, so this should not happen. Yield, because a stale route is
    # better than two servers fighting over it.
    if written_term == term and leader not in ("", me.name):
        return Yield(written_term, leader)
    family = f"IPv{ipaddress.ip_address(me.address).version}"
    if observed.get("addressType", family) != family:
        raise HookError(
            f"the EndpointSlice is of addressType {observed['addressType']}, "
            f"and this pod's address is {me.address}"
        )
    claim = {TERM_ANNOTATION: str(term), LEADER_ANNOTATION: me.name}
    others = [
        port for port in observed.get("ports") or () if port.get("name") not in (None, "", "api")
    ]
    wanted = {
        "metadata": {"annotations": claim},
        "endpoints": [me.endpoint()],
        "ports": [*me.ports(), *others],
    }
    if _contains(observed, wanted):
        return Keep()
    kept = {key: value for key, value in metadata.items() if key != "managedFields"}
    return Write(
        {
            **observed,
            "metadata": {
                **kept,
                "annotations": {**annotations, **claim},
            },
            "endpoints": wanted["endpoints"],
            "ports": wanted["ports"],
        }
    )


def decide_second(observed: Slice, *, me: Me) -> Write | Keep:
    """Return a ``Write`` that points a dual-stack zone's second slice at this server.

    Returns ``Keep`` if the slice already does. This slice, for the second IP family, records no
    term. So the caller reads it, confirms that the first slice still names this server, and only
    then writes. A former leader's late write then conflicts with its successor's.
    """
    wanted = {"endpoints": [me.endpoint()]}
    return Keep() if _contains(observed, wanted) else Write({**observed, **wanted})


def decide_release(observed: Slice, *, term: int, me: Me) -> Write | Keep:
    """Return a ``Write`` that empties the slice if it has only this server in ``term``.

    Otherwise return ``Keep``. This is for a leader that shuts down. The term annotation stays, so
    that leaders of earlier terms are still kept out.
    """
    metadata = observed.get("metadata") or {}
    leader = (metadata.get("annotations") or {}).get(LEADER_ANNOTATION)
    addresses = [endpoint.get("addresses") for endpoint in observed.get("endpoints") or ()]
    if term_of(observed) != term or leader != me.name or addresses != [[me.address]]:
        return Keep()
    kept = {key: value for key, value in metadata.items() if key != "managedFields"}
    return Write({**observed, "metadata": kept, "endpoints": []})


def term_of(observed: Slice) -> int | None:
    """Return the term in which a slice was written, or None if it is missing or invalid."""
    annotations = (observed.get("metadata") or {}).get("annotations") or {}
    text = str(annotations.get(TERM_ANNOTATION, ""))
    return int(text) if text.isascii() and text.isdecimal() and len(text) <= TERM_DIGITS else None


def _contains(observed: Any, wanted: Any) -> bool:
    """Whether ``observed`` has all of ``wanted``. The API server and the operator may add keys.

    Lists must have the same length, because a second endpoint would be a second leader.
    """
    if isinstance(wanted, Mapping):
        return isinstance(observed, Mapping) and all(
            key in observed and _contains(observed[key], value) for key, value in wanted.items()
        )
    if isinstance(wanted, list):
        return (
            isinstance(observed, list)
            and len(observed) == len(wanted)
            and all(_contains(*pair) for pair in zip(observed, wanted, strict=True))
        )
    return bool(observed == wanted)
