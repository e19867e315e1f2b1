"""The RBAC rules that the operator needs. The chart's roles are generated from them."""

from typing import Final

from onezone_operator.naming import (
    BACKUP_PLURAL,
    FIXTURE_PLURALS,
    GROUP,
    OPERATOR,
    PLURAL,
    TASK_PLURAL,
)

_CHILD: Final = ["get", "list", "watch", "create", "patch", "delete"]
"""Child objects are watched, read on a cache miss, and applied, which may create them.

The admission plugin OwnerReferencesPermissionEnforcement requires "delete" to change an object's
owner, as when the operator adopts what an earlier OneZone has left.
"""

RBAC_RULES: Final[tuple[dict[str, list[str]], ...]] = (
    # Patched for annotations, the finalizer, and the spec that a sealed backup completes.
    {"apiGroups": [GROUP], "resources": [PLURAL], "verbs": ["list", "watch", "patch"]},
    {"apiGroups": [GROUP], "resources": [f"{PLURAL}/status"], "verbs": ["patch"]},
    # OwnerReferencesPermissionEnforcement requires this for blockOwnerDeletion in their children.
    {
        "apiGroups": [GROUP],
        "resources": [f"{PLURAL}/finalizers", f"{BACKUP_PLURAL}/finalizers"],
        "verbs": ["update"],
    },
    {
        "apiGroups": [GROUP],
        "resources": [TASK_PLURAL],
        "verbs": ["list", "watch", "patch", "delete"],
    },
    # Only for zones with spec.replaceUnreachableAfterSeconds.
    {"apiGroups": [GROUP], "resources": [TASK_PLURAL], "verbs": ["create"]},
    {"apiGroups": [GROUP], "resources": [f"{TASK_PLURAL}/status"], "verbs": ["patch"]},
    # Deleted only to be recreated for the same pods: see reconcile.servers.volumes.
    {"apiGroups": ["apps"], "resources": ["statefulsets"], "verbs": [*_CHILD]},
    # Only for zones with spec.fireEdge.
    {"apiGroups": ["apps"], "resources": ["deployments"], "verbs": [*_CHILD]},
    {"apiGroups": [""], "resources": ["pods"], "verbs": ["list", "watch", "patch", "delete"]},
    # Patched to expand volumes. Deleted only by a task that replaces the server, or as the
    # retention policy says.
    {
        "apiGroups": [""],
        "resources": ["persistentvolumeclaims"],
        "verbs": ["get", "list", "watch", "patch", "delete"],
    },
    # Only for the default PVC of backups.
    {"apiGroups": [""], "resources": ["persistentvolumeclaims"], "verbs": ["create"]},
    {
        "apiGroups": [GROUP],
        "resources": [BACKUP_PLURAL],
        "verbs": ["list", "watch", "create", "patch", "delete"],
    },
    {"apiGroups": [GROUP], "resources": [f"{BACKUP_PLURAL}/status"], "verbs": ["patch"]},
    # Patched only for the finalizer and the memo.
    {
        "apiGroups": [GROUP],
        "resources": [*FIXTURE_PLURALS.values()],
        "verbs": ["list", "watch", "patch"],
    },
    {
        "apiGroups": [GROUP],
        "resources": [f"{each}/status" for each in FIXTURE_PLURALS.values()],
        "verbs": ["patch"],
    },
    {"apiGroups": ["batch"], "resources": ["jobs"], "verbs": ["list", "watch", "create", "delete"]},
    {
        "apiGroups": [""],
        "resources": ["configmaps", "secrets", "serviceaccounts"],
        "verbs": [*_CHILD],
    },
    # Deleted when a zone's console is switched off.
    {"apiGroups": [""], "resources": ["services"], "verbs": [*_CHILD]},
    # The operator does not use "update", but can grant the pods only verbs that it has itself.
    {
        "apiGroups": ["discovery.k8s.io"],
        "resources": ["endpointslices"],
        "verbs": [*_CHILD, "update"],
    },
    {
        "apiGroups": ["rbac.authorization.k8s.io"],
        "resources": ["roles", "rolebindings"],
        "verbs": [*_CHILD],
    },
    {"apiGroups": ["policy"], "resources": ["poddisruptionbudgets"], "verbs": [*_CHILD]},
    # Deleted when a zone's policies are switched off.
    {
        "apiGroups": ["networking.k8s.io"],
        "resources": ["networkpolicies"],
        "verbs": [*_CHILD],
    },
    # Listed to find out why a pod or an address is missing: see kube.refusals.
    {"apiGroups": [""], "resources": ["events"], "verbs": ["create", "list"]},
    # Only for dry runs: see execute.admission.
    {"apiGroups": [""], "resources": ["pods"], "verbs": ["create"]},
    {"apiGroups": [""], "resources": ["resourcequotas"], "verbs": ["list"]},
    # Only for zones whose console has an Ingress.
    {
        "apiGroups": ["networking.k8s.io"],
        "resources": ["ingresses"],
        "verbs": ["get", "create", "patch", "delete"],
    },
    {
        "apiGroups": ["traefik.io"],
        "resources": ["serverstransports"],
        "verbs": ["get", "create", "patch", "delete"],
    },
    # Only for zones whose certificate cert-manager issues.
    {
        "apiGroups": ["cert-manager.io"],
        "resources": ["certificates"],
        "verbs": ["get", "create", "patch", "delete"],
    },
)
"""The rules of the operator's Role in every namespace that it serves. Cluster-wide, the same
rules go into a ClusterRole."""

CLUSTER_RULES: Final[tuple[dict[str, list[str]], ...]] = (
    {"apiGroups": [""], "resources": ["nodes"], "verbs": ["list", "watch"]},
    {"apiGroups": [""], "resources": ["persistentvolumes"], "verbs": ["get"]},
)
"""The rules of an optional ClusterRole, with which the operator sees where servers can run."""

VOLUME_RULES: Final[tuple[dict[str, list[str]], ...]] = (
    {"apiGroups": [""], "resources": ["persistentvolumes"], "verbs": ["list", "patch"]},
)
"""The rules of an optional ClusterRole, with which it keeps the volumes of replaced servers."""

LEASE_RULES: Final[tuple[dict[str, list[str]], ...]] = (
    {"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["create"]},
    {
        "apiGroups": ["coordination.k8s.io"],
        "resources": ["leases"],
        "resourceNames": [OPERATOR],
        "verbs": ["get", "watch", "patch"],
    },
)
"""The rules of the operator's Role in its own namespace. RBAC cannot restrict "create" by name."""
