"""All labels, annotations and object names.

No other module of the operator spells out a name. Servers rely on some of them.
"""

from typing import Final

GROUP: Final = "onezone.dev"
VERSION: Final = "v1alpha1"
API_VERSION: Final = f"{GROUP}/{VERSION}"
KIND: Final = "OneZone"
PLURAL: Final = "onezones"
SINGULAR: Final = "onezone"
SHORT_NAME: Final = "oz"
CATEGORY: Final = "opennebula"

TASK_KIND: Final = "OneZoneTask"
TASK_PLURAL: Final = "onezonetasks"
TASK_SINGULAR: Final = "onezonetask"
TASK_SHORT_NAME: Final = "ozt"

BACKUP_KIND: Final = "OneZoneBackup"
BACKUP_PLURAL: Final = "onezonebackups"
BACKUP_SINGULAR: Final = "onezonebackup"
BACKUP_SHORT_NAME: Final = "ozb"

FIXTURE_PLURALS: Final = {
    f"One{noun}": f"one{noun.lower()}s"
    for noun in (
        *("Group", "User", "Cluster", "Host", "Datastore", "Network", "Image", "Template"),
        *("SecurityGroup", "VDC", "VM"),
    )
}
"""The plural of each kind of fixture, a resource that declares an object of a zone."""

KEPT_ANNOTATIONS: Final = {
    "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
    "argocd.argoproj.io/compare-options": "IgnoreExtraneous",
}
"""On objects that may have no owner. Argo CD can track objects by app.kubernetes.io/instance, and
an Application with the zone's name would then prune them."""

FIXTURE_CATEGORY: Final = "onefixtures"

FIXTURE_FINALIZER: Final = f"{GROUP}/delete-object"
"""On a fixture whose deletionPolicy is Delete."""

ZONE_FINALIZER: Final = f"{GROUP}/delete-data"
"""On a OneZone whose volumes and keys are deleted with it."""

FIXTURE_MARK: Final = "ONEZONE_RESOURCE"
"""The attribute by which an object of a zone names its fixture."""

OPERATOR: Final = "onezone-operator"
FIELD_MANAGER: Final = OPERATOR
"""Owner of every field that server-side apply writes."""

ROUTE_FIELD_MANAGER: Final = f"{OPERATOR}-route"
"""Owner of a repaired route. It is separate, so that applying the slice keeps the endpoints."""

SECRET_FIELD_MANAGER: Final = f"{OPERATOR}-secrets"
"""Owner of generated secrets, which are written once and not re-rendered."""

STATUS_FIELD_MANAGER: Final = f"{OPERATOR}-status"

ZONE_LABEL: Final = f"{GROUP}/zone"
"""On every object of a zone: the name of its OneZone."""

MANAGED_BY_LABEL: Final = "app.kubernetes.io/managed-by"
REVISION_LABEL: Final = "controller-revision-hash"
SERVICE_NAME_LABEL: Final = "kubernetes.io/service-name"
SLICE_MANAGED_BY_LABEL: Final = "endpointslice.kubernetes.io/managed-by"

REWRITTEN_ANNOTATION: Final = f"{GROUP}/rewritten"
"""On an object: the fields that admission has rewritten, with the applied and the stored value."""

GENERATION_ANNOTATION: Final = f"{GROUP}/generation"
"""On a Job: the generation of the OneZone from whose spec it was built."""

SKIP_DRY_RUN_ANNOTATION: Final = f"{GROUP}/skip-dry-run"
"""On a OneZone, "true": add and restart servers without a dry run of their pods."""

AUTOMATIC_ANNOTATION: Final = f"{GROUP}/automatic"
"""On a OneZoneTask that the operator has created, and may cancel."""

KEPT_FROM_LABEL: Final = f"{GROUP}/kept-from"
"""On the PersistentVolume of a replaced server: the name of its zone."""

KEPT_AT_ANNOTATION: Final = f"{GROUP}/kept-at"
"""On a kept PersistentVolume: when its server was replaced."""

RECLAIM_POLICY_ANNOTATION: Final = f"{GROUP}/reclaim-policy"
"""On a kept PersistentVolume: its former reclaim policy."""

DESIRED_ANNOTATION: Final = f"{GROUP}/desired"
"""Hash of the applied manifest. Only this reveals that a field was removed from it."""

CONFIG_ANNOTATION: Final = f"{GROUP}/config"
"""On the pod template: hash of oned.conf, so that changing it changes the template."""

ACCOUNT_ANNOTATION: Final = f"{GROUP}/service-account"
"""On the pod template: hash of the ServiceAccount's annotations, which webhooks read only when a
pod is created."""

UUID_ANNOTATION: Final = f"{GROUP}/zone-uuid"
"""On the CA's Secret (the source of truth) and on every volume: the zone's uuid."""

BOOTSTRAPPED_ANNOTATION: Final = f"{GROUP}/bootstrapped"
"""On the CA's Secret: the zone's database exists, and must never be created again."""

APPLIED_ANNOTATION: Final = f"{GROUP}/applied"
"""On the leader's EndpointSlice: its writer's last log entry, which reveals reverted volumes."""

TERM_ANNOTATION: Final = f"{GROUP}/term"
"""On the leader's EndpointSlice: the Raft term of its writer. An older term cannot overwrite it."""

LEADER_ANNOTATION: Final = f"{GROUP}/leader"
"""On the leader's EndpointSlice: the name of the server that it routes to."""

APPROVE_LEADER_ANNOTATION: Final = f"{GROUP}/approve-leader"
"""On the OneZone, set by users: the template revision whose rollout may replace the leader."""

APPROVE_IMPORT_ANNOTATION: Final = f"{GROUP}/approve-import"
"""On the OneZone, set by users: the digest of the dry run whose source may be imported."""

MEMO_ANNOTATION: Final = f"{GROUP}/memo"
"""On a OneZone, task, backup or fixture: what it has done, so that a restore repeats nothing."""

COPY_ANNOTATION: Final = f"{GROUP}/copy"
"""On a OneZone that was copied from another namespace or name, until it is activated."""

LAST_APPLIED: Final = "kubectl.kubernetes.io/last-applied-configuration"

UNSEALED_ANNOTATION: Final = f"{GROUP}/unsealed"
"""On a OneZone that has got the spec of its sealed backup: what was left out, or follows later."""

CONFIRM_RESTORE_ANNOTATION: Final = f"{GROUP}/confirm-restore"
"""On a fixture, set by users: the value in its message, to continue without the object that a
restore has removed."""

ALLOW_VERSION_ANNOTATION: Final = f"{GROUP}/allow-version"
"""On the OneZone, set by users: a version to roll out although no upgrade path leads to it."""

FENCED_ANNOTATION: Final = f"{GROUP}/fenced"
"""On a server's pod: true while the server is fenced."""

PLACEMENT_ANNOTATION: Final = f"{GROUP}/placement"
"""On the StatefulSet: the limits on servers in one failure domain, and the last attempted move."""

TEMPLATE_ANNOTATION: Final = f"{GROUP}/template"
"""On a server's pod: a hash of its template without those limits, which restart no pod."""

FENCE_ANY_ANNOTATION: Final = f"{GROUP}/fence-beyond-quorum"
"""On the OneZone, set by users: true fences servers even if the quorum is lost by that."""

BACKUP_ZONE_LABEL: Final = f"{GROUP}/backup-of"
"""On the pods of backup and import Jobs and on the default PVC for backups, instead of the
zone's label, which selects servers."""

BACKUP_LABEL: Final = f"{GROUP}/backup"
"""On a backup's Jobs and their pods: its uid."""

SCHEDULED_ANNOTATION: Final = f"{GROUP}/scheduled-for"
"""On a OneZoneBackup: the scheduled time that it was created for."""

GIVEN_UP_ANNOTATION: Final = f"{GROUP}/given-up"
"""On a OneZoneBackup of an earlier zone or history: a new zone need not wait for its restore. With
the value delete, the retention deletes it."""

ROTATE_ANNOTATION: Final = f"{GROUP}/rotate"
"""On the CA's Secret, set by users: requests a new CA. Removed when the rotation starts."""

ANNOUNCED_ANNOTATION: Final = f"{GROUP}/announced"
"""On the CA's Secret: when the next CA became trusted."""

SSH_VERSION_ANNOTATION: Final = f"{GROUP}/ssh-version"
"""On a server's pod: changed with the SSH Secret, so that the kubelet updates its files at once."""

DEPOSIT_ANNOTATION: Final = f"{GROUP}/deposit"
"""On a server's pod: changed with the deposit for sealed backups, for the same reason."""

CONTAINER: Final = "oned"
PREPARATION: Final = "prepare"
"""The init container that rebuilds the database in a forced bootstrap."""

IMPORT_CONTAINER: Final = "import"
BACKUP_CONTAINER: Final = "onedb"
DATA_VOLUME: Final = "data"
CONFIG_KEY: Final = "oned.conf"
BOOTSTRAP_KEY: Final = "bootstrap"
RETIRED_BOOTSTRAP_KEY: Final = "founded"
"""In the ConfigMap: the last rebuild, once all volumes have carried it out. No server reads it."""

FORCED_BOOTSTRAP_KEY: Final = "founding"
AUTH_KEY: Final = "one_auth"
TOKEN_KEY: Final = "token"  # noqa: S105
ONE_KEY: Final = "one_key"
"""The key that encrypts attributes.

It is stored with the credentials, which are kept as long as the volumes, and in the peers' Secret,
from which the pods read it.
"""

SUNSTONE_AUTH_KEY: Final = "sunstone_auth"
ONEFLOW_AUTH_KEY: Final = "oneflow_auth"
FIREEDGE_KEY: Final = "fireedge_key"

AUTHORITY_KEY: Final = "ca.crt"
TLS_CERTIFICATE_KEY: Final = "tls.crt"
TLS_PRIVATE_KEY: Final = "tls.key"
TLS_KEYS: Final = (TLS_CERTIFICATE_KEY, TLS_PRIVATE_KEY, AUTHORITY_KEY)
"""The keys that a server reads from the Secret of the API's certificate."""

LDAP_DIRECTORY: Final = "/etc/one/ldap"
HEARTBEAT_KEY: Final = "heartbeat"
METRICS_TOKEN_KEY: Final = "token"  # noqa: S105
OIDC_SECRET_KEY: Final = "clientSecret"  # noqa: S105
TLS_DIRECTORY: Final = "/etc/one/tls"

SSH_PRIVATE_KEY: Final = "id_ed25519"
SSH_PUBLIC_KEY: Final = "id_ed25519.pub"
KNOWN_HOSTS_KEY: Final = "known_hosts"
SSH_DIRECTORY: Final = "/etc/one/ssh"

CERTIFICATE_KIND: Final = "Certificate"
CERTIFICATE_API_VERSION: Final = "cert-manager.io/v1"

TRANSPORT_KIND: Final = "ServersTransport"
TRANSPORT_API_VERSION: Final = "traefik.io/v1alpha1"

API_PORT: Final = 2633
PEER_PORT: Final = 2635
ADMIN_PORT: Final = 2636
FEDERATION_PORT: Final = 2638
EVENTS_PORT: Final = 2101
ONEGATE_PORT: Final = 5030
FIREEDGE_PORT: Final = 2616
ONEFLOW_PORT: Final = 2474

CONSOLE_PATH: Final = "/console"

ANY_ADDRESS: Final = {"IPv4": "0.0.0.0", "IPv6": "::"}  # noqa: S104 - in a pod's own network
"""The address to listen on, by address family."""

NAME_MAX: Final = 40
"""Longest name of a OneZone: names derived from it, and the StatefulSet's revision label, must
stay within 63 characters."""

BACKUP_NAME_MAX: Final = 54
"""Longest name of a OneZoneBackup: its Jobs' names must stay within 63 characters."""


def server_name(zone: str, ordinal: int) -> str:
    """Return the name of a zone's server, which is also the name of its pod."""
    return f"{zone}-{ordinal}"


def server_ordinal(zone: str, server: str) -> int | None:
    """Return the ordinal in a server name ``<zone>-<ordinal>``, or None for any other name."""
    prefix, _, number = server.rpartition("-")
    if prefix != zone or not number.isdecimal() or str(int(number)) != number:
        return None
    return int(number)


def config_map_name(zone: str) -> str:
    return f"{zone}-config"


def auth_secret_name(zone: str) -> str:
    """Return the name of the Secret with the zone's credentials."""
    return f"{zone}-auth"


def authority_secret_name(zone: str) -> str:
    """Return the name of the Secret with the zone's CA."""
    return f"{zone}-ca"


def peers_secret_name(zone: str) -> str:
    """Return the name of the Secret with which the servers authenticate each other."""
    return f"{zone}-peers"


def config_secret_name(zone: str) -> str:
    """Return the name of the Secret with the zone's oned.conf."""
    return f"{zone}-oned-conf"


def ssh_secret_name(zone: str) -> str:
    return f"{zone}-ssh"


def bundle_secret_name(zone: str) -> str:
    """Return the name of the Secret that receives the spec and Secrets of an encrypted backup."""
    return f"{zone}-unsealed"


def deposit_secret_name(zone: str) -> str:
    """Return the name of the Secret that servers need for sealed (encrypted) backups.

    It holds the sealing key, and the encrypted spec and Secrets.
    """
    return f"{zone}-deposit"


def sealing_secret_name(zone: str) -> str:
    """Return the name of the Secret with the operator's keys for sealed backups."""
    return f"onezone-{zone}-sealing"


def backup_claim_name(zone: str) -> str:
    """Return the name of the default PVC for backups. The default allowlist permits it."""
    return f"onezone-{zone}-backups"


def tls_secret_name(zone: str) -> str:
    """Return the name of the API's TLS Secret, and of cert-manager's Certificate for it."""
    return f"{zone}-tls"


def leader_service_name(zone: str) -> str:
    return zone


def any_service_name(zone: str) -> str:
    """Return the name of the Service that routes to any server, not only to the leader."""
    return f"{zone}-any"


def servers_service_name(zone: str) -> str:
    """Return the name of the headless Service that gives each server its DNS name."""
    return f"{zone}-servers"


def console_name(zone: str) -> str:
    """Return the name of the web console's Service and Ingress."""
    return f"{zone}-console"


def console_trust_name(zone: str) -> str:
    """Return the name of the Secret and ServersTransport by which an Ingress verifies servers."""
    return f"{zone}-console-ca"


def companion_name(zone: str, companion: str) -> str:
    """Return the name of the workload, Service, ConfigMap and NetworkPolicy of a companion.

    A companion is FireEdge or OneFlow.
    """
    return f"{zone}-{companion}"


def companion_keys_name(zone: str) -> str:
    """Return the name of the Secret with the keys of FireEdge and OneFlow."""
    return f"{zone}-service-keys"


def leader_slice_name(zone: str) -> str:
    """Return the name of the EndpointSlice that routes to the leader."""
    return f"{zone}-leader"


def scheduled_backup_name(zone: str, stamp: str) -> str:
    """Return the name of a scheduled OneZoneBackup. ``stamp`` is its time, as text."""
    return f"{zone}-{stamp}"


def backup_job_name(backup: str, attempt: int) -> str:
    """Return the name of the Job for one attempt of a backup."""
    return f"{backup}-take-{attempt}"


def delete_job_name(backup: str) -> str:
    """Return the name of the Job that deletes a backup's file."""
    return f"{backup}-drop"


def import_job_name(zone: str, digest: str) -> str:
    """Return the name of an import's dry run Job. ``digest`` identifies the import's spec."""
    return f"{zone}-import-{digest}"


def check_job_name(zone: str, digest: str) -> str:
    """Return the name of the Job that verifies the source of a restore."""
    return f"{zone}-check-{digest}"


def servers_policy_name(zone: str) -> str:
    """Return the name of the NetworkPolicy for the servers' pods."""
    return zone


def backups_policy_name(zone: str) -> str:
    """Return the name of the NetworkPolicy for the pods of backup Jobs."""
    return f"{zone}-backup"


def volume_name(zone: str, ordinal: int) -> str:
    """Return the name of the PVC that the StatefulSet creates for a server."""
    return f"{DATA_VOLUME}-{server_name(zone, ordinal)}"


def server_host(zone: str, namespace: str, server: str) -> str:
    """The stable DNS name of a server."""
    return f"{server}.{servers_service_name(zone)}.{namespace}.svc"


def server_endpoint(zone: str, namespace: str, server: str, *, scheme: str = "http") -> str:
    """The XML-RPC URL that a server is registered with."""
    return f"{scheme}://{server_host(zone, namespace, server)}:{API_PORT}/RPC2"


def server_peer(zone: str, namespace: str, server: str) -> str:
    """Return the ``host:port`` at which the other servers connect to a server for Raft."""
    return f"{server_host(zone, namespace, server)}:{PEER_PORT}"


def zone_endpoint(zone: str, namespace: str, *, scheme: str = "http") -> str:
    """Return the zone's XML-RPC URL, which points to the leader Service."""
    return f"{scheme}://{leader_service_name(zone)}.{namespace}.svc:{API_PORT}/RPC2"


def selector_labels(zone: str) -> dict[str, str]:
    """The labels that select the servers' pods; immutable in the StatefulSet."""
    return {
        "app.kubernetes.io/name": "opennebula",
        "app.kubernetes.io/instance": zone,
        "app.kubernetes.io/component": "oned",
    }


def companion_labels(zone: str, companion: str) -> dict[str, str]:
    """The labels that select the pods of FireEdge or OneFlow."""
    return {
        "app.kubernetes.io/name": f"opennebula-{companion}",
        "app.kubernetes.io/instance": zone,
        "app.kubernetes.io/component": companion,
    }


def identity_secret_names(zone: str) -> tuple[str, ...]:
    """Return the names of the Secrets that are kept exactly as long as the servers' volumes."""
    names = (auth_secret_name, ssh_secret_name, peers_secret_name, authority_secret_name)
    return tuple(name(zone) for name in names)


def kept_secret_names(zone: str) -> tuple[str, ...]:
    """Return the names of the Secrets that can outlive a OneZone, and so have no owner."""
    return *identity_secret_names(zone), sealing_secret_name(zone)


def object_labels(zone: str) -> dict[str, str]:
    """Return the common labels of a zone's objects, which include ``selector_labels``."""
    return {
        **selector_labels(zone),
        "app.kubernetes.io/part-of": "opennebula",
        MANAGED_BY_LABEL: OPERATOR,
        ZONE_LABEL: zone,
    }


def zone_selector(zone: str) -> str:
    """The label selector of every object of a zone."""
    return f"{ZONE_LABEL}={zone}"


def label_selector(zone: str) -> str:
    """The selector of the servers' pods as text, for the scale subresource."""
    return ",".join(f"{key}={value}" for key, value in sorted(selector_labels(zone).items()))
