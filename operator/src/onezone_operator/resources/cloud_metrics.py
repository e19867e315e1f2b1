"""What spec.cloudMetrics adds to oned.conf and to the servers' pods."""

from typing import Any

from onezone_operator import naming
from onezone_operator.models.onezone import OneZone

_DIRECTORY = "/etc/one/metrics"


def render_cloud_metrics(zone: OneZone) -> str:
    """Return the CLOUD_METRICS line of oned.conf, or "" without spec.cloudMetrics."""
    if (metrics := zone.spec.cloud_metrics) is None:
        return ""
    if metrics.token_secret_ref is None:
        return 'CLOUD_METRICS = [ ACCESS = "open" ]\n'
    path = f"{_DIRECTORY}/{naming.METRICS_TOKEN_KEY}"
    return f'CLOUD_METRICS = [ ACCESS = "token", TOKEN_FILE = "{path}" ]\n'


def cloud_metrics_mounts(zone: OneZone) -> list[dict[str, Any]]:
    """Return the mount of the scrape token's Secret, or [] if the spec names none."""
    volumes = cloud_metrics_volumes(zone)
    return [{"name": it["name"], "mountPath": _DIRECTORY, "readOnly": True} for it in volumes]


def cloud_metrics_volumes(zone: OneZone) -> list[dict[str, Any]]:
    """Return the volume of the scrape token's Secret, or [] if the spec names none."""
    metrics = zone.spec.cloud_metrics
    if metrics is None or (reference := metrics.token_secret_ref) is None:
        return []
    # Optional: without the Secret, only these scrapes fail.
    secret = {"secretName": reference.name, "defaultMode": 0o440, "optional": True}
    items = [{"key": naming.METRICS_TOKEN_KEY, "path": naming.METRICS_TOKEN_KEY}]
    return [{"name": "metrics-token", "secret": secret | {"items": items}}]
