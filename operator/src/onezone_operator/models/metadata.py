"""The metadata of a custom resource."""

import contextlib
import json
from collections.abc import Iterator, Mapping
from typing import Any

from pydantic import Field

from onezone_operator import naming
from onezone_operator.models.base import Model


class Metadata(Model):
    """The part of an object's metadata that the operator uses."""

    name: str
    namespace: str
    uid: str
    generation: int = 0
    resource_version: str = ""
    deletion_timestamp: str | None = None
    annotations: dict[str, str] = Field(default_factory=dict)
    labels: dict[str, str] = Field(default_factory=dict)
    finalizers: list[str] = Field(default_factory=list)


def read_applied(metadata: Mapping[str, Any]) -> Iterator[Any]:
    """Yield the specs that client-side and server-side apply have recorded, perhaps without values.

    Other writes are left out, because their records include the API server's defaults.
    """
    with contextlib.suppress(KeyError, TypeError, ValueError):
        yield json.loads(metadata["annotations"][naming.LAST_APPLIED])["spec"]
    for entry in metadata.get("managedFields") or ():
        if entry.get("operation") == "Apply":
            yield (entry.get("fieldsV1") or {}).get("f:spec")
