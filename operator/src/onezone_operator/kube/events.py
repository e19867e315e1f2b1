"""Events on a OneZone or a fixture, for ``kubectl describe`` and ``kubectl get events``."""

import uuid
from datetime import datetime

from onezone_operator import naming
from onezone_operator.kube.interface import KubeApi
from onezone_operator.models.base import timestamp
from onezone_operator.models.fixture import AnyFixture
from onezone_operator.models.onezone import OneZone

_MESSAGE_MAX = 1024
"""The API server's limit, in bytes."""
_PREFIX_MAX = 200
"""With its suffix, an Event's name must stay within 253 characters."""


async def create_event(
    kube: KubeApi,
    zone: OneZone | AnyFixture,
    *,
    kind: str,
    reason: str,
    message: str,
    now: datetime,
) -> None:
    """Create an Event about ``zone``, which may also be a resource such as a OneHost.

    ``kind`` is Normal or Warning. A long message is truncated.
    """
    moment = timestamp(now)
    manifest = {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {
            "name": f"{zone.name[:_PREFIX_MAX].rstrip('.-')}.{uuid.uuid4().hex[:16]}",
            "namespace": zone.metadata.namespace,
        },
        "involvedObject": {
            "apiVersion": naming.API_VERSION,
            "kind": type(zone).__name__,
            "name": zone.name,
            "namespace": zone.metadata.namespace,
            "uid": zone.metadata.uid,
        },
        "type": kind,
        "reason": reason,
        "message": message[:_MESSAGE_MAX],
        "source": {"component": naming.OPERATOR},
        "reportingComponent": naming.OPERATOR,
        "firstTimestamp": moment,
        "lastTimestamp": moment,
        "count": 1,
    }
    await kube.create(manifest, manager=naming.FIELD_MANAGER)
