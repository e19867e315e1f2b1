"""Marks copies of a zone, and lists the fields that a copy must not share with its original."""

import re
from collections.abc import Collection, Mapping
from typing import Any

from pydantic import ValidationError

from onezone_operator import naming
from onezone_operator.models.base import Model

Path = tuple[str, ...]
"""The keys of a field below ``spec``."""

ADDRESSES: tuple[Path, ...] = (
    ("endpoint",),
    ("console", "ingress"),
    ("federation", "address"),
    ("federation", "nodePort"),
    ("oneGate", "nodePort"),
)
"""The fields that claim a name, an address or a port. Any annotation of a Service may do that."""

_SERVER_HOST = re.compile(r"(?:https?://)?[^.]+\.([^.]+)-servers\.([^.]+)\.svc(?::\d+/RPC2)?")


class CopyMark(Model):
    """The annotation of a OneZone that has another one's volumes or Secrets, until it is active.

    Attributes:
        of: the original, as namespace/name.
        uid: of the marked OneZone. The mark means nothing on another one.
        opened: its servers no longer have the original's members, so they may run.
    """

    of: str
    uid: str
    opened: bool = False

    @classmethod
    def read(cls, annotations: Mapping[str, str], uid: str) -> CopyMark | None:
        """Parse the annotation that marks the OneZone with this ``uid`` as a copy.

        Return None if the annotation is missing, is invalid, or was written for another UID.
        """
        if (text := annotations.get(naming.COPY_ANNOTATION)) is None:
            return None
        try:
            mark = cls.model_validate_json(text)
        except ValidationError:
            return None  # The copy is detected and marked again.
        return mark if mark.uid == uid else None


def home_of(server: str) -> str | None:
    """Return the OneZone, as "namespace/name", to which the DNS name or URL ``server`` belongs.

    Return None if ``server`` is not the in-cluster name of a server's pod.
    """
    match = _SERVER_HOST.fullmatch(server)
    return f"{match[2]}/{match[1]}" if match else None


def spec_of_copy(spec: dict[str, Any]) -> dict[str, Any]:
    """Return the spec that a copy may use: ``spec`` with backups suspended, and fewer fields.

    The fields that claim a name, an address or a port (``ADDRESSES``) are removed, and so is
    standby.promote. A copy must not claim the original's addresses or activate itself, and its
    backup retention would delete the original's backups.
    """
    spec = without(spec, (*ADDRESSES, ("standby", "promote")))
    return {**spec, "backup": {**spec["backup"], "suspend": True}} if spec.get("backup") else spec


def without(document: dict[str, Any], paths: Collection[Path]) -> dict[str, Any]:
    """Return a document without the fields at these paths."""
    kept = {}
    for key, value in document.items():
        below = [path[1:] for path in paths if path[0] == key]
        if () not in below:
            kept[key] = without(value, below) if below and isinstance(value, dict) else value
    return kept
