"""Keeps the memos of a zone and its requests up to date, before each plan.

A request records its start in its status, and acts in a later reconciliation. So its memo is
written before it acts. Like statuses, memos are written also while the zone is paused.
"""

from dataclasses import dataclass, replace
from datetime import datetime

from onezone_operator import naming
from onezone_operator.errors import Conflict, KubeError, NotFound
from onezone_operator.kube.interface import KubeApi
from onezone_operator.kube.memos import MemoFailures, write_memo
from onezone_operator.models.observed import Manifest, ObservedZone
from onezone_operator.models.onezone import Metadata, OneZone
from onezone_operator.models.request import Request
from onezone_operator.reconcile.memos import plan_request_memo, plan_zone_memo, recall

RESOURCES_MAX = 16
"""Resources written in one reconciliation, so that many old backups do not delay a repair."""


@dataclass(slots=True)
class MemoKeeper:
    """Writes the memos of one reconciliation."""

    kube: KubeApi
    zone: OneZone
    failures: MemoFailures
    now: datetime
    budget: int = RESOURCES_MAX

    async def update(self, stored: ObservedZone) -> tuple[OneZone, ObservedZone]:
        """Write the memos that are outdated, and the statuses that restored requests have lost.

        At most ``self.budget`` resources are written, and none if the zone is being deleted.

        Returns:
            The OneZone and the observations ``stored``, with lost statuses recovered from memos,
            whether or not they could be written.
        """
        zone, observed = recall(self.zone, stored, self.now)
        if zone.is_deleted:
            return zone, observed
        metadata = await self._write(naming.KIND, zone.metadata, plan_zone_memo(self.zone, stored))
        tasks = await self._update_requests(stored.tasks, observed.tasks)
        backups = await self._update_requests(stored.backups, observed.backups)
        zone = zone.model_copy(update={"metadata": metadata})
        return zone, replace(observed, tasks=tasks, backups=backups)

    async def _update_requests[R: Request](
        self, stored: tuple[R, ...], recalled: tuple[R, ...]
    ) -> tuple[R, ...]:
        """Write each request's outdated memo and recovered status, the newest request first.

        ``recalled`` is ``stored`` with the statuses recovered from memos. It is returned in the
        same order, with updated metadata.
        """
        updated = []
        for before, request in zip(reversed(stored), reversed(recalled), strict=True):
            status = None
            if request.status != before.status:
                status = request.status.model_dump(by_alias=True, exclude_none=True)
            kind = type(request).__name__
            annotations = plan_request_memo(request)
            metadata = await self._write(kind, request.metadata, annotations, status)
            updated.append(request.model_copy(update={"metadata": metadata}))
        return tuple(reversed(updated))

    async def _write[M: Metadata](
        self, kind: str, metadata: M, annotations: dict[str, str], status: Manifest | None = None
    ) -> M:
        """Write a resource's ``status``, if given, and then its memo (``annotations``), if any.

        Returns the resource's latest metadata. Decrements ``self.budget``, the number of resources
        that this reconciliation may still write. Nothing is written if that is 0, or a failed write
        is not due for a retry. A conflict or a missing resource is ignored. Other API errors are
        reported, not raised, and set the budget to 0.
        """
        if not (
            (annotations or status) and self.budget and self.failures.is_due(metadata, self.now)
        ):
            return metadata
        self.budget -= 1
        try:
            if status:
                written = await self.kube.patch(
                    kind,
                    metadata.namespace,
                    metadata.name,
                    {"metadata": {"resourceVersion": metadata.resource_version}, "status": status},
                    manager=naming.STATUS_FIELD_MANAGER,
                    subresource="status",
                )
                metadata = metadata.model_validate(written["metadata"])
            if annotations:
                written = await write_memo(self.kube, kind, metadata, annotations)
                metadata = metadata.model_validate(written["metadata"])
        except Conflict, NotFound:
            pass  # It has changed, which triggers another reconciliation.
        except KubeError as error:
            self.budget = 0  # A webhook that hangs would make each further write wait too.
            await self.failures.report(self.kube, self.zone, metadata, error, self.now)
        return metadata
