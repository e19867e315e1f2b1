"""Lists the exported metrics and those that alerts and dashboards query, for pages and tests."""

import json
import re
from collections.abc import Iterator
from typing import Any

import yaml
from prometheus_client import REGISTRY, CollectorRegistry, Gauge

import onezone_operator.cleaner.service  # Importing these registers their metrics.
import onezone_operator.handlers.metrics  # noqa: F401
from oned import controller, node
from oned.api.metrics import Metrics as ApiMetrics
from oned.federation.metrics import Metrics as FederationMetrics
from oned.leader_hooks.metrics import Metrics as HookMetrics
from oned.server import archiver, standby
from oned.server.exporter import gauges
from oned.server.probes import survival
from oned.telemetry.metrics import Metrics
from tools import commands

FILES = commands.ROOT / "charts" / "onezone-operator" / "files"
RULE_FILES = (FILES / "alerts.yaml", FILES / "alerts-operator.yaml")
RUNBOOKS = commands.ROOT / "docs" / "runbooks"

SUFFIXES = {
    "counter": ("_total",),
    "gauge": ("",),
    "histogram": ("_bucket", "_sum", "_count"),
    "summary": ("", "_sum", "_count"),
    "info": ("_info",),
}
"""Type of a metric -> the suffixes of its series."""

PROMETHEUS_OWN = frozenset({"up", "ALERTS"})
"""Series that Prometheus itself creates."""

_AGGREGATION = re.compile(r"\b(?:by|without|on|ignoring|group_left|group_right)\s*\([^)]*\)")
_WORDS = frozenset({"and", "or", "unless", "bool", "offset", "inf", "nan", "Inf", "NaN"})
_NAME = re.compile(r"(?<![\w.$])[A-Za-z_:][\w:]*(?!\w)(?!\s*\()")
_AGGREGATORS = re.compile(r"\b(?:sum|min|max|avg|count|count_values|topk|bottomk|quantile)\b")

Row = tuple[str, str, tuple[str, ...], str]
"""Name in queries (without suffix for a histogram), type, labels, meaning."""


def registries() -> dict[str, CollectorRegistry]:
    """Return each program's own metrics, in order of definition."""
    server = Metrics("server", process=False).registry
    ApiMetrics(server)
    HookMetrics(server)
    node.Metrics(server)
    controller.Metrics(server)
    survival.add_metrics(server)
    archiver.Metrics(server)
    FederationMetrics(server)
    standby.Metrics(server)
    return {"oned": server, "oned at /metrics/cloud": cloud(), "onezone-operator": REGISTRY}


def cloud() -> CollectorRegistry:
    """Return the metrics of hosts, datastores and VMs, which servers render without a registry."""
    registry = CollectorRegistry()
    for each in gauges.ALL:
        for name, meaning in each.meanings.items():
            Gauge(name, meaning, each.labels, registry=registry)
    return registry


def rows(registry: CollectorRegistry) -> Iterator[Row]:
    """Yield the project's metrics in a registry."""
    # No public API lists the labels of a metric that has no series yet.
    for collector in registry._collector_to_names:  # noqa: SLF001
        labels = tuple(getattr(collector, "_labelnames", ()))
        for family in collector.collect():
            if family.name.startswith(("oned", "opennebula", "onezone")):
                suffix = "_total" if family.type == "counter" else ""
                yield f"{family.name}{suffix}", family.type, labels, family.documentation


def exported() -> frozenset[str]:
    """Return the names of all series, including the process metrics."""
    full = [*registries().values(), Metrics("server").registry]
    return frozenset(
        f"{family.name}{suffix}"
        for registry in full
        for family in registry.collect()
        for suffix in SUFFIXES.get(family.type, ("",))
    )


def all_rules() -> list[dict[str, Any]]:
    """The alerts and recording rules of the chart, in their order."""
    groups = [group for path in RULE_FILES for group in yaml.safe_load(path.read_text())["groups"]]
    return [rule for group in groups for rule in group["rules"]]


def rules() -> list[dict[str, Any]]:
    """The alerts of the chart, in their order."""
    return [rule for rule in all_rules() if "alert" in rule]


def recorded() -> frozenset[str]:
    """Return the names of the series that the recording rules create."""
    return frozenset(rule["record"] for rule in all_rules() if "record" in rule)


def dashboards() -> dict[str, dict[str, Any]]:
    """File name -> dashboard."""
    found = sorted((FILES / "dashboards").glob("*.json"))
    return {path.name: json.loads(path.read_text()) for path in found}


def queries(dashboard: dict[str, Any]) -> list[str]:
    """Every expression of a dashboard's panels."""
    return [target["expr"] for panel in dashboard["panels"] for target in panel["targets"]]


def asked_for(expression: str) -> frozenset[str]:
    """Return the names of the series in a PromQL expression."""
    bare = re.sub(r'"(?:[^"\\]|\\.)*"', '""', expression)
    bare = re.sub(r"\{[^}]*\}|\[[^\]]*\]", " ", bare)
    bare = _AGGREGATORS.sub(" ", _AGGREGATION.sub(" ", bare))
    return frozenset(_NAME.findall(bare)) - _WORDS


# --- pages ---------------------------------------------------------------------


def build_metrics() -> str:
    """Every metric with type, labels and meaning."""
    parts = [
        "# Metrics\n",
        "At `/metrics`: port 2636 of a server, port 8081 of the operator. Both also export",
        "`process_*` and `python_*`.",
        "A histogram has series ending in `_bucket`, `_sum` and `_count`.",
    ]
    for name, registry in registries().items():
        parts.append(f"\n## {name}\n\n| metric | type | labels | meaning |\n|---|---|---|---|")
        for metric, kind, labels, meaning in rows(registry):
            shown = ", ".join(f"`{label}`" for label in labels)
            parts.append(f"| `{metric}` | {kind} | {shown} | {meaning} |")
    return "\n".join(parts) + "\n"


def build_alerts() -> str:
    """Every alert with its expression."""
    parts = [
        "# Alerts\n",
        "The value `monitoring.alerts` installs them: [Monitor zones](../how-to/monitor.md).",
        "Their expressions are in [alerts.yaml](../../charts/onezone-operator/files/alerts.yaml)",
        "and [alerts-operator.yaml](../../charts/onezone-operator/files/alerts-operator.yaml).",
        "*Critical*: clients are affected, or will be soon. *Warning*: look at it within a day.\n",
        "| alert | severity | for | what |\n|---|---|---|---|",
    ]
    for rule in rules():
        name, about = rule["alert"], rule["annotations"]["description"]
        about = re.sub(r"\{\{ \$(value|labels\.\w+)[^}]*\}\}", "…", about)
        severity, lasting = rule["labels"]["severity"], rule.get("for", "at once")
        parts.append(f"| [{name}](../runbooks/{name}.md) | {severity} | {lasting} | {about} |")
    return "\n".join(parts).rstrip() + "\n"
