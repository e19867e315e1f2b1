"""Finds the API address of a zone's leader, for queries that its /status does not answer."""

from onezone_operator import naming
from onezone_operator.kube.observe import Credentials
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.allowlist import plan_not_allowed
from onezone_operator.reconcile.identity import zone_uuid
from onezone_operator.reconcile.quorum import diagnose
from onezone_operator.reconcile.servers.upgrade import FLOOR, zone_level
from onezone_operator.zone.failover import Failover
from onezone_operator.zone.interface import ApiAddress


def find_active_leader(
    zone: OneZone, observed: ObservedZone, credentials: Credentials
) -> tuple[str, ApiAddress] | None:
    """Return the result of ``find_leader`` if the zone is activated, or else None."""
    leader = diagnose(observed, zone_uuid=zone_uuid(zone, observed)).leader
    is_active = leader is not None and leader.activation == "active"
    return find_leader(zone, observed, credentials) if is_active else None


def find_leader(
    zone: OneZone, observed: ObservedZone, credentials: Credentials
) -> tuple[str, ApiAddress] | None:
    """Return the name and API address of the zone's leader.

    Return None if no leader with a pod address is known, the operator's allowlist refuses the
    zone's spec, or the status does not have the scheme to use yet.
    """
    if zone.status.tls is None or plan_not_allowed(zone, observed):
        return None
    leader = diagnose(observed, zone_uuid=zone_uuid(zone, observed)).leader
    pod = observed.pod(leader.name) if leader is not None else None
    if leader is None or pod is None or pod.address is None:
        return None
    if not zone.api.is_https and (zone_level(zone, observed) or 0) > FLOOR:
        return None
    host = naming.server_host(zone.name, zone.namespace, leader.name)
    trusted = credentials.authority if zone.api.is_https else None
    pods = {each.name: each.address for each in observed.pods if each.address is not None}
    failover = Failover(leader, pods)
    return leader.name, ApiAddress(pod.address, host, trusted, leader.zone_id, failover, pods)
