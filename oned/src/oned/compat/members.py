"""Released members that their classes no longer have. Only ``moved_names`` refers to them."""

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
is_pooled = property(lambda image: image.disk_type == DISK_TYPE.number)


def rules_xml(rules: Rules) -> str:
    return f"<ACL_POOL>{''.join([rule.to_xml() for rule in rules.listed()])}</ACL_POOL>"


def is_at_work(listener: Listener, protocol: object, *, at_work: bool) -> None:
    listener.set_busy(protocol, is_busy=at_work)


def _part(metrics: Metrics, kind: Any) -> Any:
    """Return the metrics that a package now declares, in the same registry."""
    parts = vars(metrics).setdefault("_parts", {})
    if kind not in parts:
        parts[kind] = kind(metrics.registry)
    return parts[kind]


def call(metrics: Metrics, method: str, outcome: str, seconds: float) -> None:
    _part(metrics, api.Metrics).call(method, outcome, seconds)


def backup(metrics: Metrics, result: str, seconds: float, size: int) -> None:
    _part(metrics, api.Metrics).backup(result, seconds, size)


def batch(metrics: Metrics, entries: int, seconds: float) -> None:
    _part(metrics, node.Metrics).batch(entries, seconds)


def sync(metrics: Metrics, seconds: float) -> None:
    _part(metrics, node.Metrics).sync(seconds)


def commit(metrics: Metrics, seconds: float) -> None:
    _part(metrics, node.Metrics).commit(seconds)


def election(metrics: Metrics, outcome: str, seconds: float | None = None) -> None:
    _part(metrics, node.Metrics).election(outcome, seconds)


def snapshot(metrics: Metrics, direction: str, outcome: str) -> None:
    _part(metrics, node.Metrics).snapshot(direction, outcome)


def hook(metrics: Metrics, role: str, outcome: str) -> None:
    _part(metrics, hooks.Metrics).run(role, outcome)
