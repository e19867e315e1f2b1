"""API calls on the operator's Lease. ``reconcile.leader_election`` decides which to make."""

from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from onezone_operator import naming
from onezone_operator.errors import NotFound
from onezone_operator.kube.client import KubeClient
from onezone_operator.models.lease import LEASE_SECONDS, LeaseFacts
from onezone_operator.models.observed import Manifest

_KIND = "Lease"


def _now() -> datetime:
    return datetime.now(UTC)


@dataclass(frozen=True, slots=True)
class LeaseClient:
    """Reads and writes one Lease, on behalf of the process ``identity``."""

    client: KubeClient
    namespace: str
    name: str
    identity: str
    now: Callable[[], datetime] = _now

    async def read(self) -> LeaseFacts | None:
        """Return the Lease, or None if it does not exist."""
        try:
            return _facts(await self.client.get(_KIND, self.namespace, self.name))
        except NotFound:
            return None

    async def create(self) -> LeaseFacts:
        """Create the Lease, held by this process.

        Raises:
            Conflict: another process created it first.
        """
        metadata = {"namespace": self.namespace, "name": self.name}
        spec = {**self._held(), "acquireTime": self._moment(), "leaseTransitions": 0}
        manifest = {
            "apiVersion": "coordination.k8s.io/v1",
            "kind": _KIND,
            "metadata": metadata,
            "spec": spec,
        }
        return _facts(await self.client.create(manifest, manager=naming.FIELD_MANAGER))

    async def acquire(self, seen: LeaseFacts, transitions: int) -> LeaseFacts:
        """Make this process the Lease's holder, and return the updated Lease.

        ``transitions`` is the new value of ``leaseTransitions``.

        Raises:
            Conflict: the Lease has changed since it was read as ``seen``.
        """
        spec = {**self._held(), "acquireTime": self._moment(), "leaseTransitions": transitions}
        return await self._patch(seen, spec)

    async def renew(self, seen: LeaseFacts) -> LeaseFacts:
        """Renew the Lease.

        Raises:
            Conflict: it has changed since it was read.
        """
        return await self._patch(seen, {"renewTime": self._moment()})

    async def release(self, seen: LeaseFacts) -> None:
        """Clear the Lease's holder. Raise ``Conflict`` if it has changed since it was read."""
        await self._patch(seen, {"holderIdentity": "", "renewTime": self._moment()})

    async def wait_until_changed(self, seen: LeaseFacts) -> None:
        """Return when the Lease changes or the watch ends. The caller sets a timeout."""
        query = [("fieldSelector", f"metadata.name={self.name}")]
        events = self.client.watch(
            _KIND, self.namespace, query, version=seen.version, seconds=LEASE_SECONDS
        )
        async for event in events:
            if event["type"] != "BOOKMARK":
                return

    async def _patch(self, seen: LeaseFacts, spec: dict[str, Any]) -> LeaseFacts:
        """Merge fields into the Lease's spec. Raise ``Conflict`` if it changed since ``seen``."""
        change = {"metadata": {"resourceVersion": seen.version}, "spec": spec}
        return _facts(
            await self.client.patch(
                _KIND, self.namespace, self.name, change, manager=naming.FIELD_MANAGER
            )
        )

    def _held(self) -> dict[str, Any]:
        """Return the spec fields that name this process as the holder, renewed now."""
        return {
            "holderIdentity": self.identity,
            "leaseDurationSeconds": int(LEASE_SECONDS),
            "renewTime": self._moment(),
        }

    def _moment(self) -> str:
        """Return the current time in Kubernetes' MicroTime format."""
        return self.now().strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def _facts(lease: Manifest) -> LeaseFacts:
    """Parse a Lease's manifest."""
    spec = lease.get("spec") or {}
    return LeaseFacts(
        holder=spec.get("holderIdentity") or "",
        seconds=float(spec.get("leaseDurationSeconds") or LEASE_SECONDS),
        version=lease["metadata"]["resourceVersion"],
        transitions=int(spec.get("leaseTransitions") or 0),
    )
