"""Methods and properties that classes had in earlier releases.

Only ``moved_names`` refers to them. The import hook binds each one to its class, so the first
argument is ``self``.
"""

from __future__ import annotations

from typing import Any

from oned.agent.protocol.disk_types.ceph import DISK_TYPE
from oned.api import metrics as api
from oned.compat import retired
from oned.leader_hooks import metrics as hooks
from oned.model.access.rules import Rules
from oned.net.listener import Listener
from oned.node import metrics as node
from oned.telemetry.metrics import Metrics

has_pool = property(lambda backend: backend.disk_type == DISK_TYPE)
is_mounted = property(lambda datastore: datastore.tm_mad in retired.MOUNTED)
usual_bodies = property(lambda kind: retired.UsualBodies(kind.root, kind.elements))
is_pooled = property(lambda image: image.disk_type == DISK_TYPE.number)


def rules_xml(rules: Rules) -> str:
    """Return all ACL rules as an ``ACL_POOL`` XML document."""
    return f"<ACL_POOL>{''.join([rule.to_xml() for rule in rules.listed()])}</ACL_POOL>"


def is_at_work(listener: Listener, protocol: object, *, at_work: bool) -> None:
    """Mark a connection as busy or idle, as ``Listener.set_busy`` does."""
    listener.set_busy(protocol, is_busy=at_work)


def _part(metrics: Metrics, kind: Any) -> Any:
    """Return the instance of a package's metrics class ``kind``, in the registry of ``metrics``.

    It is created on first use, and cached on ``metrics``.
    """
    parts = vars(metrics).setdefault("_parts", {})
    if kind not in parts:
        parts[kind] = kind(metrics.registry)
    return parts[kind]


def call(metrics: Metrics, method: str, outcome: str, seconds: float) -> None:
    """Record the outcome and duration of an API call."""
    _part(metrics, api.Metrics).call(method, outcome, seconds)


def backup(metrics: Metrics, result: str, seconds: float, size: int) -> None:
    """Count a database backup and, if it succeeded, record its duration and size in bytes."""
    _part(metrics, api.Metrics).backup(result, seconds, size)


def batch(metrics: Metrics, entries: int, seconds: float) -> None:
    """Record the number of log entries in a database write, and its duration."""
    _part(metrics, node.Metrics).batch(entries, seconds)


def sync(metrics: Metrics, seconds: float) -> None:
    """Record the duration of an fsync."""
    _part(metrics, node.Metrics).sync(seconds)


def commit(metrics: Metrics, seconds: float) -> None:
    """Record the time from proposing a change to applying it."""
    _part(metrics, node.Metrics).commit(seconds)


def election(metrics: Metrics, outcome: str, seconds: float | None = None) -> None:
    """Count an election that this server won or lost, and record its duration if given."""
    _part(metrics, node.Metrics).election(outcome, seconds)


def snapshot(metrics: Metrics, direction: str, outcome: str) -> None:
    """Count a Raft snapshot that was sent or received."""
    _part(metrics, node.Metrics).snapshot(direction, outcome)


def hook(metrics: Metrics, role: str, outcome: str) -> None:
    """Count a finished run of the leader or follower hook."""
    _part(metrics, hooks.Metrics).run(role, outcome)
