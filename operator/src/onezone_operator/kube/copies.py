"""Writes the annotation that marks a OneZone as a copy.

A copy was restored under another name or namespace, and keeps the mark until it is activated.
"""

from onezone_operator import naming
from onezone_operator.errors import Conflict, FactsChanged, NotFound
from onezone_operator.kube.interface import KubeApi
from onezone_operator.models.copies import CopyMark
from onezone_operator.models.onezone import OneZone


async def write_copy_mark(kube: KubeApi, zone: OneZone, mark: CopyMark | None) -> None:
    """Set the mark, or remove it if ``mark`` is None.

    Raises:
        FactsChanged: the OneZone has changed since it was read.
    """
    metadata = {
        "resourceVersion": zone.metadata.resource_version,
        "annotations": {naming.COPY_ANNOTATION: mark.model_dump_json() if mark else None},
    }
    change = {"metadata": metadata}
    try:
        await kube.patch(
            naming.KIND, zone.namespace, zone.name, change, manager=naming.FIELD_MANAGER
        )
    except (Conflict, NotFound) as error:
        raise FactsChanged("the OneZone was changed meanwhile") from error
