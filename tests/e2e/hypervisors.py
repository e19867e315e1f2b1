"""Hypervisors for a zone on the cluster."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from lab.cloudlab import gates
from lab.cloudlab.cloud import Cloud
from lab.hostlab.lab import temporary
from oned.cli.client import Client
from tests.e2e import kube, onezones, timeouts, trust

BIN = Path(sys.executable).parent


@contextmanager
def with_hosts(zone: onezones.Zone, folder: Path) -> Iterator[Cloud]:
    """Give a zone the hosts of a new lab."""
    with temporary(folder / "lab") as hosts:
        gates.install(hosts)
        plugin, which = BIN / "kubectl-onezone", (zone.name, "-n", zone.namespace)
        kube.run(plugin, "known-hosts", *which, "--add", "-", stdin=hosts.known_hosts)
        hosts.authorize(kube.run(plugin, "ssh-key", *which))
        url = zone.url()
        client = Client(url, zone.session(), timeouts.CLIENT_PATIENCE, trust.context(url))
        cloud = Cloud(client, hosts)
        cloud.register()
        yield cloud
        cloud.unregister()
