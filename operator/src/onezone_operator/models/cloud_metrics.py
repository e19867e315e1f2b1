"""The metrics of hosts, datastores and VMs: a part of a OneZone's spec."""

from onezone_operator.models.base import Model, SecretReference


class CloudMetrics(Model):
    """Metrics at /metrics/cloud of the admin port, to which networkPolicy.metricsFrom applies."""

    token_secret_ref: SecretReference | None = None
    """Secret whose key token holds the bearer token that scrapers must send. allowed.secrets must
    list it. Its content may change without a restart. Absent: no token is needed."""
