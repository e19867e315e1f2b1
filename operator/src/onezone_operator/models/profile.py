"""Decides whether a zone has a profile, and what that adds to its spec.

The operator never writes these values into the spec, where a GitOps sync would undo them. It plans
from the *effective* spec, which ``OneZone.with_profile`` builds with this module.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any, Final, get_args

from pydantic import ValidationError

from onezone_operator import naming
from onezone_operator.models.backups import BackupSchedule, BackupStorage, Retention, VolumeStorage
from onezone_operator.models.base import SecretReference
from onezone_operator.models.memo import read_memo
from onezone_operator.models.profile_status import ProfileStatus, Switch
from onezone_operator.models.sealing import Sealing
from onezone_operator.models.storage import DataRetention
from onezone_operator.models.tls import Tls

if TYPE_CHECKING:
    from onezone_operator.models.onezone import OneZone, OneZoneSpec

BACKUPS: Final = BackupSchedule(schedule="0 2 * * *", retention=Retention(last=7))
RETENTION: Final = DataRetention(done_vm_days=90, history_days=365, accounting_days=730)

LAST_APPLIED: Final = "kubectl.kubernetes.io/last-applied-configuration"

_FILLED_IN = frozenset({"allowEven", "database", "imagePullPolicy", "raft", "updateStrategy"})
"""The API server adds these to every spec. A manifest with all of them was exported from it."""


def find_profile(zone: OneZone, inherited: ProfileStatus | None) -> ProfileStatus | None:
    """Return the profile in force, without the state of its key, or None if there never was one.

    ``zone`` is as the API server stores it. ``inherited`` is the profile of the sealed backup that
    it was restored from.
    """
    recorded = zone.status.profile or _recall(zone)
    known = recorded or inherited
    if (name := zone.spec.profile or (known.name if known else None)) is None:
        return None
    stored = zone.spec.model_dump(by_alias=True, exclude_unset=True)
    applied = read_applied(zone.metadata.annotations, zone.managed_fields)
    written = [spec for spec in (stored, *applied) if not spec.keys() >= _FILLED_IN]
    kept = {*(inherited.turned_off if inherited else ())}
    if recorded is not None and not written:  # It was exported, or has lost its field managers.
        kept.update(recorded.turned_off)
    turned_off = [
        switch
        for switch in get_args(Switch)
        if _at(stored, switch) is not True
        and (switch in kept or any(_at(spec, switch) in (False, {}) for spec in written))
    ]
    return ProfileStatus(name=name, turned_off=turned_off)


def apply_profile(
    spec: OneZoneSpec, zone: str, profile: ProfileStatus, *, is_scheduled: bool
) -> OneZoneSpec:
    """Return the effective spec of the zone named ``zone``: ``spec`` with the profile's values.

    Without ``is_scheduled``, it lacks the profile's schedule of backups.
    """
    backup = spec.backup or BACKUPS
    volume = BackupStorage(volume=VolumeStorage(claim_name=naming.backup_claim_name(zone)))
    schedule = backup.schedule if spec.backup else None
    key = SecretReference(name=naming.sealing_secret_name(zone))
    return spec.model_copy(
        update={
            "profile": profile.name,
            "tls": _with_https(spec.tls, enabled="tls.enabled" not in profile.turned_off),
            "protect_credentials": "protectCredentials" not in profile.turned_off,
            "sealing": spec.sealing or Sealing(secret_ref=key),
            "backup": backup.model_copy(
                update={
                    "schedule": schedule or (BACKUPS.schedule if is_scheduled else None),
                    "storage": backup.storage or volume,
                }
            ),
            # Its 0 means "for ever", so filling in single fields could delete what a user keeps.
            "retention": spec.retention or RETENTION,
        }
    )


def read_applied(
    annotations: Mapping[str, str], managed_fields: Iterable[Mapping[str, Any]]
) -> Iterator[dict[str, Any]]:
    """Yield the specs that client-side and server-side apply have recorded on a OneZone.

    Server-side apply records no values: each of its fields has the value {}. Other writes are left
    out, because their records include the API server's defaults.
    """
    with contextlib.suppress(KeyError, TypeError, ValueError):
        if isinstance(spec := json.loads(annotations[LAST_APPLIED])["spec"], dict):
            yield spec
    for entry in managed_fields:
        if entry.get("operation") == "Apply" and "f:spec" in (entry.get("fieldsV1") or {}):
            yield _without_prefixes(entry["fieldsV1"]["f:spec"])


def _with_https(tls: Tls, *, enabled: bool) -> Tls:
    """Return ``tls`` turned on, or else without the certificate that it would use."""
    if not enabled:
        return tls.model_copy(update={"secret_ref": None, "issuer_ref": None})
    return tls.model_copy(update={"enabled": True})


def _recall(zone: OneZone) -> ProfileStatus | None:
    """Return the profile in the memo of a OneZone that was restored without its status, if any."""
    saved = memo.status.get("profile") if (memo := read_memo(zone.metadata)) else None
    try:
        return None if saved is None else ProfileStatus.model_validate(saved)
    except ValidationError:
        return None


def _without_prefixes(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Return a tree of managedFields with the fields' own names as its keys."""
    return {key.removeprefix("f:"): _without_prefixes(below) for key, below in fields.items()}


def _at(document: Any, path: str) -> Any:
    """Return the value at a dotted path in nested dicts, or None if it is absent."""
    for key in path.split("."):
        document = document.get(key) if isinstance(document, dict) else None
    return document
