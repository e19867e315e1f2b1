"""Decides whether a zone has a profile, and what that adds to its spec.

The operator never writes these values into the spec, where a GitOps sync would undo them. It plans
from the *effective* spec, which ``OneZone.with_profile`` builds with this module.
"""

import contextlib
import json
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final, get_args

from pydantic import ValidationError

from onezone_operator import naming
from onezone_operator.models.backups import BackupSchedule, BackupStorage, Retention, VolumeStorage
from onezone_operator.models.base import SecretReference
from onezone_operator.models.memo import read_memo
from onezone_operator.models.metadata import Metadata
from onezone_operator.models.profile_status import ProfileStatus, Switch
from onezone_operator.models.sealing import Sealing
from onezone_operator.models.storage import DataRetention
from onezone_operator.models.tls import Tls

BACKUPS: Final = BackupSchedule(schedule="0 2 * * *", retention=Retention(last=7))
RETENTION: Final = DataRetention(done_vm_days=90, history_days=365, accounting_days=730)

LAST_APPLIED: Final = "kubectl.kubernetes.io/last-applied-configuration"

_FILLED_IN = frozenset({"allowEven", "database", "imagePullPolicy", "raft", "updateStrategy"})
"""The API server adds these to every spec. A manifest with all of them was exported from it."""


def find_profile(
    stored: dict[str, Any],
    applied: Iterable[dict[str, Any]],
    *,
    recorded: ProfileStatus | None,
    inherited: ProfileStatus | None,
) -> ProfileStatus | None:
    """Return the profile in force, without the state of its key, or None if there never was one.

    Args:
        stored: the spec, as the API server stores it.
        applied: the result of ``read_applied``.
        recorded: the profile in the zone's status or memo.
        inherited: that of the sealed backup that the zone was restored from.
    """
    known = recorded or inherited
    if (name := stored.get("profile") or (known.name if known else None)) is None:
        return None
    written = [each for each in (stored, *applied) if not each.keys() >= _FILLED_IN]
    kept = {*(inherited.turned_off if inherited else ())}
    if recorded is not None and not written:  # It was exported, or has lost its field managers.
        kept.update(recorded.turned_off)
    turned_off = [
        switch
        for switch in get_args(Switch)
        if _at(stored, switch) is not True
        and (switch in kept or any(_at(each, switch) in (False, {}) for each in written))
    ]
    return ProfileStatus(name=name, turned_off=turned_off)


def build_values(
    zone: str,
    profile: ProfileStatus,
    *,
    tls: Tls,
    sealing: Sealing | None,
    backup: BackupSchedule | None,
    retention: DataRetention | None,
    strict_token_expiry: bool | None,
    is_scheduled: bool,
) -> dict[str, Any]:
    """Return the effective values of these fields of the spec, for the zone named ``zone``.

    Without ``is_scheduled``, they lack the profile's schedule of backups.
    """
    schedule = backup.schedule if backup else None
    backup = backup or BACKUPS
    volume = BackupStorage(volume=VolumeStorage(claim_name=naming.backup_claim_name(zone)))
    key = SecretReference(name=naming.sealing_secret_name(zone))
    return {
        "profile": profile.name,
        "tls": _with_https(tls, enabled="tls.enabled" not in profile.turned_off),
        "protect_credentials": "protectCredentials" not in profile.turned_off,
        "sealing": sealing or Sealing(secret_ref=key),
        "backup": backup.model_copy(
            update={
                "schedule": schedule or (BACKUPS.schedule if is_scheduled else None),
                "storage": backup.storage or volume,
            }
        ),
        # Its 0 means "for ever", so filling in single fields could delete what a user keeps.
        "retention": retention or RETENTION,
        "strict_token_expiry": strict_token_expiry is not False,
    }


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


def recall(metadata: Metadata) -> ProfileStatus | None:
    """Return the profile in the memo of a OneZone that was restored without its status, if any."""
    saved = memo.status.get("profile") if (memo := read_memo(metadata)) else None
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
