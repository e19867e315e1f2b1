"""Finds a server that can mount a backup's PVC beside its own, for a Restore task.

With storage that is tied to a node, no pod could mount both. That must be known before the task
stops the zone.
"""

from onezone_operator import naming
from onezone_operator.models.observed import ObservedVolume, ObservedZone
from onezone_operator.reconcile.bootstrap.restore_sources import Source
from onezone_operator.reconcile.servers.lost_volumes import volume_of


def find_empty_volume(
    observed: ObservedZone, server: str, source: Source | None
) -> ObservedVolume | None:
    """Return the server's PVC if it has no database and ``source`` is in a PVC, or else None.

    The task replaces it, so that the new one is created where the backup is.
    """
    report = observed.reports.get(server)
    is_empty = report is not None and not report.initialised
    return volume_of(observed, server) if is_empty and _claim_of(source) else None


def can_mount(observed: ObservedZone, server: str, source: Source | None) -> bool:
    """Return False only if no node can mount both the server's PVC and that of ``source``."""
    own = observed.volume_affinity.get(f"{naming.DATA_VOLUME}-{server}")
    other = observed.volume_affinity.get(_claim_of(source))
    if not (own and other and observed.nodes) or find_empty_volume(observed, server, source):
        return True
    return any(node.matches(own) and node.matches(other) for node in observed.nodes)


def _claim_of(source: Source | None) -> str:
    """Return the name of the PVC that holds the source, or ""."""
    volume = source.storage.volume if source and source.storage else None
    return volume.claim_name if volume else ""
