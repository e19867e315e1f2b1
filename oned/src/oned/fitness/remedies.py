"""Lists the remedies of standing problems that differ between platforms.

A problem's declaration has its remedy for bare metal. For servers of earlier releases, the operator
keeps its own copy of some texts for Kubernetes, and a test compares them.
"""

from oned.base.advice import Advice, Installation
from oned.fitness import problems
from oned.manual import cite

_ZONE = "{zone} {in_namespace}"
_REPLACE = "'kubectl onezone replace {zone} {server} {in_namespace}'"
_POLICIES = "Check the NetworkPolicies and the network between the servers' pods."
_ROUTE = "Check that this server's pod reaches the API server, and may write EndpointSlices."
_UP = "'oned zone up --dir {directory}'"
_RESTART = "'oned zone down --dir {directory} && oned zone up --dir {directory}'"

_KUBERNETES = {
    "address": _ROUTE,
    "api_port": _POLICIES,
    "archive": "Repair spec.archive.storage. The leader's log has the error.",
    "audit_off": "Remove spec.audit.enabled.",
    "authority": "The operator rotates the zone's CA once all servers are healthy. For a CA of your"
    f" own, see {cite('certificates#change-the-ca-of-cert-manager')}.",
    "backup": f"Run 'kubectl describe onezone {_ZONE}', and repair what the condition BackupReady"
    f" names. Then run 'kubectl onezone backup {_ZONE}'.",
    "certificate": f"See the condition CertificatesReady, and {cite('renew-certificates')}.",
    "public_certificate": "Renew the Secret of spec.tls.publicSecretRef, and see the condition"
    " CertificatesReady.",
    "public_certificate_unusable": "See the conditions CertificatesReady and Degraded.",
    "cpu": "Raise spec.resources, or relieve this server's node.",
    "database": f"Raise spec.storage.size if the volume is full. If it is broken, run {_REPLACE}.",
    "descriptors": "Delete this server's pod, or raise the limit of its node's container runtime.",
    "disk_space": "Raise spec.storage.size.",
    "disk_speed": f"Relieve this server's storage, or run {_REPLACE} for a new volume.",
    "floating_ip": _ROUTE,
    "hook_script": "Add the script to the ConfigMap in spec.hooks.configMapRef.",
    "kept": f"To end that, run 'kubectl onezone release {_ZONE}'.",
    "key": "Provide what the message names, in the zone's Secret for it.",
    "level_held": "When you no longer need a rollback, remove spec.updateStrategy.holdLevel.",
    "no_backups": f"Set spec.backup.schedule: see {cite('back-up-a-zone')}.",
    "no_hosts": "Check the route from this server's node to the hosts, and"
    f" 'kubectl onezone ssh-key {_ZONE}'.",
    "peer_names": "Repair the cluster's DNS. Meanwhile, the last known addresses are used.",
    "peers": _POLICIES,
    "receiver": "Repair it, or its URL in the Secret of spec.notifications. With NetworkPolicies,"
    " spec.notifications.ports must have its port.",
    "recovery_key": f"See 'kubectl onezone status {_ZONE}': the operator provides the key.",
    "server_endpoint": "A pod's name is its address, so this volume may belong to another pod or"
    f" zone. Run 'kubectl onezone status {_ZONE}'.",
    "settings": "Nothing during a rollout. Otherwise see the condition ConfigInSync.",
    "size": "For high availability, set spec.replicas to 3.",
    "standby": "Check the primary's archive and spec.standby. 'onezone show' has the error.",
    "stays": f"Repair it, or choose another leader with 'kubectl onezone promote {_ZONE}'.",
    "transfers_off": "To turn them on, remove spec.raft.autoTransfer.",
    "unreachable": "Check its pod and its node, or lift its fence. If it is lost, see"
    f" {cite('replace-a-server')}.",
}

_PACKAGE = {
    "audit_off": "Remove AUDIT/ENABLED from its oned.conf, and run 'systemctl restart opennebula'"
    " there.",
    "descriptors": "See what holds them in /proc/PID/fd, or raise LimitNOFILE with 'systemctl edit"
    " opennebula' and restart this server.",
    "no_authority": "Run 'systemctl start opennebula-ca' on the server that has /etc/one/ca/ca.key."
    f" If none has, see {cite('replace-a-server#the-first-server-is-lost')}.",
    "unreachable": "Start it with 'systemctl start opennebula', lift its fence, or repair the"
    f" network. If it runs, read its log. If it is lost, see {cite('replace-a-server')}.",
}

_LOCAL = {
    "audit_off": "Remove AUDIT/ENABLED from {directory}/{server}/oned.conf, and run"
    f" {_RESTART}.",
    "authority": "A local zone cannot rotate its CA. Start a new zone in another directory.",
    "certificate": "Run 'oned pki server {server} --ca {directory}/authority --out"
    f" {{directory}}/{{server}}/peers'. For the API's certificate, see"
    f" {cite('certificates#issue-certificates-by-hand')}.",
    "descriptors": f"Raise the limit with 'ulimit -n', and in that shell run {_RESTART}.",
    "key": "Provide what the message names. The zone's keys are in {directory}.",
    "next_start": "Run 'oned check -c {directory}/{server}/oned.conf', and correct what it names.",
    "recovery_key": "Move the recovery key out of {directory}.",
    "server_endpoint": "A local zone cannot move. In {directory}/{server}/oned.conf, restore the"
    f" ports that the zone lists, and run {_RESTART}.",
    "settings": f"Give each server's oned.conf the same values, and run {_RESTART}.",
    "size": "To try a failover, run 'oned zone up --servers 3 --dir {directory}'.",
    "transfers_off": "To turn them on, remove RAFT/AUTO_TRANSFER from each server's oned.conf, and"
    f" run {_RESTART}.",
    "unreachable": f"Start it with {_UP}. If it runs, read {{directory}}/{{server}}/oned.log.",
}

ALL = {
    name: Advice(
        problems.ALL[name].remedy,
        kubernetes=_KUBERNETES.get(name, ""),
        package=_PACKAGE.get(name, ""),
        local=_LOCAL.get(name, ""),
    )
    for name in (*problems.ALL, *_KUBERNETES, *_PACKAGE, *_LOCAL)
}
"""The declared remedy of every problem with its variants, by the problem's name."""


def fit(name: str, remedy: str, installation: Installation, server: str) -> str:
    """Return the variant of the problem ``name`` for ``installation``, or else ``remedy``.

    Only the declared remedy is replaced. Any other is more specific, or already fits.
    """
    advice = ALL.get(name)
    return advice.fit(installation, server) if advice and remedy == advice.general else remedy
