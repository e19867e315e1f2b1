"""The operator's interface to the Kubernetes API, and the kinds that it uses."""

from dataclasses import dataclass
from typing import Any, Protocol

from onezone_operator import naming
from onezone_operator.models.observed import Manifest


@dataclass(frozen=True, slots=True)
class Resource:
    """Where a kind lives in the API."""

    api_version: str
    plural: str
    is_namespaced: bool = True

    def path(
        self, namespace: str | None, name: str | None = None, subresource: str | None = None
    ) -> str:
        """URL path of the collection (of all namespaces if None), an object or its subresource."""
        root = "/api" if "/" not in self.api_version else "/apis"
        place = [] if namespace is None or not self.is_namespaced else ["namespaces", namespace]
        parts = [root, self.api_version, *place, self.plural]
        return "/".join([*parts, *(part for part in (name, subresource) if part)])


KINDS = {
    naming.KIND: Resource(naming.API_VERSION, naming.PLURAL),
    naming.CERTIFICATE_KIND: Resource(naming.CERTIFICATE_API_VERSION, "certificates"),
    naming.TRANSPORT_KIND: Resource(naming.TRANSPORT_API_VERSION, "serverstransports"),
    naming.TASK_KIND: Resource(naming.API_VERSION, naming.TASK_PLURAL),
    naming.BACKUP_KIND: Resource(naming.API_VERSION, naming.BACKUP_PLURAL),
    **{kind: Resource(naming.API_VERSION, it) for kind, it in naming.FIXTURE_PLURALS.items()},
    "ConfigMap": Resource("v1", "configmaps"),
    "Deployment": Resource("apps/v1", "deployments"),
    "EndpointSlice": Resource("discovery.k8s.io/v1", "endpointslices"),
    "Event": Resource("v1", "events"),
    "Ingress": Resource("networking.k8s.io/v1", "ingresses"),
    "Job": Resource("batch/v1", "jobs"),
    "Lease": Resource("coordination.k8s.io/v1", "leases"),
    "NetworkPolicy": Resource("networking.k8s.io/v1", "networkpolicies"),
    "Node": Resource("v1", "nodes", is_namespaced=False),
    "PersistentVolume": Resource("v1", "persistentvolumes", is_namespaced=False),
    "PersistentVolumeClaim": Resource("v1", "persistentvolumeclaims"),
    "Pod": Resource("v1", "pods"),
    "PodDisruptionBudget": Resource("policy/v1", "poddisruptionbudgets"),
    "ResourceQuota": Resource("v1", "resourcequotas"),
    "Role": Resource("rbac.authorization.k8s.io/v1", "roles"),
    "RoleBinding": Resource("rbac.authorization.k8s.io/v1", "rolebindings"),
    "Secret": Resource("v1", "secrets"),
    "Service": Resource("v1", "services"),
    "ServiceAccount": Resource("v1", "serviceaccounts"),
    "StatefulSet": Resource("apps/v1", "statefulsets"),
}


class KubeApi(Protocol):
    """The verbs on objects. A kind that has no namespace ignores that argument.

    Each has a timeout, and raises a ``KubeError`` on failure.
    """

    async def get(self, kind: str, namespace: str, name: str) -> Manifest:
        """Get an object, or raise ``NotFound``."""
        ...

    async def list_objects(self, kind: str, namespace: str, *, selector: str) -> list[Manifest]:
        """List objects by label. An empty selector matches all in the namespace."""
        ...

    async def apply(self, manifest: Manifest, *, manager: str) -> Manifest:
        """Apply server-side, and take over fields that other managers own.

        A uid or resourceVersion in the metadata is a precondition: a mismatch raises ``Conflict``.
        A missing object is created regardless of the version, but not if a uid is given.
        """
        ...

    async def create(self, manifest: Manifest, *, manager: str) -> Manifest:
        """Create an object, or raise ``Conflict`` if the name is taken."""
        ...

    async def try_create(self, manifest: Manifest) -> None:
        """Create an object as a dry run: raise what ``create`` would, and store nothing."""
        ...

    async def is_allowed(self, verb: str, kind: str) -> bool:
        """Ask whether this login may use ``verb`` on all objects of a kind."""
        ...

    async def list_warnings(self, namespace: str, *, uid: str) -> list[Manifest]:
        """List the Warning Events of the object with this uid."""
        ...

    async def patch(
        self,
        kind: str,
        namespace: str,
        name: str,
        change: dict[str, Any],
        *,
        manager: str,
        subresource: str | None = None,
    ) -> Manifest:
        """Apply a JSON merge patch. A stale ``metadata.resourceVersion`` raises ``Conflict``."""
        ...

    async def delete(
        self,
        kind: str,
        namespace: str,
        name: str,
        *,
        uid: str,
        version: str | None = None,
        orphans: bool = False,
        force: bool = False,
    ) -> None:
        """Delete an object, or raise ``Conflict`` if its uid or version differs.

        With ``orphans``, its dependents are kept. With ``force``, a pod gets no grace period.
        """
        ...
