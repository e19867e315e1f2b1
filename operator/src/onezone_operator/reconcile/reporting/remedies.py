"""Replaces the servers' advice for bare metal by what works on Kubernetes."""

from onezone_operator.models.onezone import OneZone

_REMEDIES = {
    "address": "Check that this server's pod reaches the API server, and may write EndpointSlices.",
    "api_port": "Check the NetworkPolicies and the network between the servers' pods.",
    "certificate": "See the condition CertificatesReady, and 'onezone manual renew-certificates'.",
    "cpu": "Raise spec.resources, or relieve this server's node.",
    "database": "Raise spec.storage.size if the volume is full. If it is broken, run"
    " 'kubectl onezone replace {server}'.",
    "descriptors": "Delete this server's pod, or raise the limit of its node's container runtime.",
    "disk_space": "Raise spec.storage.size.",
    "disk_speed": "Relieve this server's storage, or run 'kubectl onezone replace {server}' for a"
    " new volume.",
    "hook_script": "Add the script to the ConfigMap in spec.hooks.configMapRef.",
    "key": "Provide what the message names, in the zone's Secret for it.",
    "no_hosts": "Check the route from this server's node to the hosts, and"
    " 'kubectl onezone ssh-key {zone}'.",
    "peer_names": "Repair the cluster's DNS. Meanwhile, the last known addresses are used.",
    "peers": "Check the NetworkPolicies and the network between the servers' pods.",
    "settings": "Nothing during a rollout. Otherwise see the condition ConfigInSync.",
    "size": "For high availability, set spec.replicas to 3.",
    "stays": "Repair it, or choose another leader with 'kubectl onezone promote {zone}'.",
    "kept": "To end that, run 'kubectl onezone release {zone}'.",
    "transfers_off": "To turn them on, remove spec.raft.autoTransfer.",
    "unreachable": "Check its pod and its node, or lift its fence. If it is lost, see"
    " 'onezone manual replace-a-server'.",
}
"""By the name of a problem or an impairment. The servers' advice for the others holds as it is."""


def choose_remedy(zone: OneZone, server: str, name: str, reported: str) -> str:
    """Return the advice for the problem ``name`` of ``server``, or else the ``reported`` one."""
    if name not in _REMEDIES:
        return reported
    place = f"-n {zone.namespace}"
    return _REMEDIES[name].format(
        zone=f"{zone.name} {place}", server=f"{zone.name} {server} {place}"
    )
