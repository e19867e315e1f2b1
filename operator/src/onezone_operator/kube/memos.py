"""Writes memos, the annotations that preserve a resource's progress across a restore.

A write that fails blocks nothing: it is reported, and retried with backoff.
"""

import contextlib
from dataclasses import dataclass, field
from datetime import datetime, timedelta

import structlog
from cachetools import FIFOCache

from onezone_operator import naming
from onezone_operator.backoff import Backoff
from onezone_operator.errors import Forbidden, KubeError
from onezone_operator.kube.events import create_event
from onezone_operator.kube.interface import KubeApi
from onezone_operator.models.fixture import AnyFixture
from onezone_operator.models.observed import Manifest
from onezone_operator.models.onezone import Metadata, OneZone

FAILURES_MAX = 4096
"""Resources whose failure is remembered. Beyond that, the oldest is retried early."""

_RETRY = Backoff(5, 600)

log = structlog.get_logger()


async def write_memo(
    kube: KubeApi, kind: str, metadata: Metadata, annotations: dict[str, str]
) -> Manifest:
    """Set the annotations, and return the resource.

    Raises:
        Conflict: it changed since it was read.
        Forbidden: the API server does not store them.
    """
    change = {"resourceVersion": metadata.resource_version, "annotations": annotations}
    written = await kube.patch(
        kind, metadata.namespace, metadata.name, {"metadata": change}, manager=naming.FIELD_MANAGER
    )
    if not annotations.items() <= (written["metadata"].get("annotations") or {}).items():
        raise Forbidden("an admission webhook changes it")
    return written


@dataclass(slots=True)
class MemoFailures:
    """By UID, how often a resource's memo could not be written, and when to try again."""

    _retries: FIFOCache[str, tuple[int, datetime]] = field(
        default_factory=lambda: FIFOCache(FAILURES_MAX)
    )

    def is_due(self, metadata: Metadata, now: datetime) -> bool:
        """Return True if the resource's memo may be written now.

        It may not while the resource is being deleted, or during the backoff after a failed write.
        """
        _, due = self._retries.get(metadata.uid, (0, now))
        return metadata.deletion_timestamp is None and now >= due

    def any_waits(self, now: datetime) -> bool:
        """Return True if the retry of any failed write is still to come."""
        return any(now < due for _, due in self._retries.values())

    async def report(
        self,
        kube: KubeApi,
        about: OneZone | AnyFixture,
        metadata: Metadata,
        error: KubeError,
        now: datetime,
    ) -> None:
        """Record that the memo of the resource ``metadata`` was not written, and delay its retry.

        Also logs ``error``, and tries to create a Warning Event on the resource ``about``.
        """
        count = self._retries.get(metadata.uid, (0, now))[0] + 1
        self._retries[metadata.uid] = count, now + timedelta(seconds=_RETRY.seconds(count))
        log.warning("memo was not written", name=metadata.name, error=str(error))
        message = (
            f"A restore of the namespace could repeat what {metadata.name} has done, because its"
            f" annotation {naming.MEMO_ANNOTATION} cannot be written: {error}"
        )
        with contextlib.suppress(KubeError):
            await create_event(
                kube, about, kind="Warning", reason="MemoRefused", message=message, now=now
            )
