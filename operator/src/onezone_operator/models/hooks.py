"""Hook scripts and the event port: parts of a OneZone's spec."""

from onezone_operator.models.backups import NameReference
from onezone_operator.models.base import Model


class Hooks(Model):
    """The scripts that hooks may run in the servers' pods."""

    config_map_ref: NameReference | None = None
    """A ConfigMap with one script for each key. The chart's allowed.configMaps must list it."""


class Events(Model):
    """OpenNebula's ZeroMQ events, for FireEdge and OneFlow."""

    enabled: bool = False
    """Publish them on port 2101, inside the cluster only. They carry no secrets, but any pod can
    see all VMs' names, states and addresses, unless networkPolicy.eventsFrom restricts the port.
    spec.fireEdge and spec.oneFlow open the port too."""
