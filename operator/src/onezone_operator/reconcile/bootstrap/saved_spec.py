"""Merges the spec that is saved in a sealed (encrypted) backup into a new zone's spec.

Specs are plain JSON here, as the API server has them. A *stated* field is one that the new
OneZone's author has written, and it overrides the saved value.
"""

import contextlib
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from typing import Any, Literal

from pydantic import ValidationError

from onezone_operator.errors import BadConfig, Invalid
from onezone_operator.models.copies import ADDRESSES, Path, without
from onezone_operator.models.metadata import read_applied
from onezone_operator.models.observed import Manifest, ObjectKey, ObservedZone
from onezone_operator.models.onezone import OneZone, OneZoneSpec
from onezone_operator.models.profile import ProfileStatus
from onezone_operator.models.sealing import Bundle
from onezone_operator.models.zone_config import parse_settings, secret_names
from onezone_operator.reconcile.allowed_fields import ZONE_RULES, evaluate
from onezone_operator.reconcile.allowlist import find_refused_settings, plan_not_allowed

CLAIM = "PersistentVolumeClaim"
ADVICE = "State another value in the spec, or list the field in spec.bootstrap.restore.ignore"

_NEVER_SAVED = (
    *(("bootstrap",), ("standby",), ("paused",), ("hibernated",), ("fencedServers",)),
    ("networkPolicy", "operatorNamespace"),
)
"""The fields that backups omit: how a zone was created, and its temporary state."""

_EXCLUSIVE = (*ADDRESSES, ("backup", "schedule"))
"""What a zone cannot share with its original."""

_WHOLE = (
    *(("endpoint",), ("database",), ("scheduling", "affinity")),
    *(("backup", "storage"), ("archive", "storage")),
)
"""Fields that are never merged key by key. The same holds for lists and attributes of config."""

_ALTERNATIVES = (("tls", "secretRef"), ("tls", "issuerRef"))

_NEED_CLAIM: dict[str, tuple[Path, ...]] = {
    "backup": (("backup", "storage"), ("backup", "schedule")),
    "archive": (("archive",),),
    "pods": (("pods", "volumes"),),
}
"""By section of the spec, the fields that cannot work without the PVC that it names."""

_KINDS = {"secrets": "Secret", "config_maps": "ConfigMap", "persistent_volume_claims": CLAIM}


@dataclass(frozen=True, slots=True)
class Inheritance:
    """What a zone gets from its backup.

    Attributes:
        spec: the spec to start with.
        final: the zone as it will be stored once it is active.
        when_active: the fields that are added then.
        left_out: the fields that it does not get, each with the reason.
        profile: the profile that was in force, also if the saved spec no longer names it.
    """

    spec: Manifest
    final: OneZone
    when_active: Manifest
    left_out: list[str]
    profile: ProfileStatus | None = None


def saved_part(spec: Manifest) -> Manifest:
    """Return the part of a spec that goes into a backup."""
    return without(spec, _NEVER_SAVED)


def named_objects(spec: OneZoneSpec) -> Iterator[tuple[str, ObjectKey]]:
    """Yield (spec section, (kind, name)) for each Secret, ConfigMap and PVC that ``spec`` names.

    Sections that backups omit are skipped.
    """
    for path, name, kind in evaluate(ZONE_RULES, {"spec": spec}):
        section = path.split(".")[1]
        if kind in _KINDS and (section,) not in _NEVER_SAVED:
            yield section, (_KINDS[kind], name)
    with contextlib.suppress(BadConfig):
        for name in secret_names(parse_settings(spec.config)):
            yield "config", ("Secret", name)


def inherit(
    zone: OneZone,
    live: Manifest,
    bundle: Bundle,
    *,
    missing_claims: Collection[tuple[str, str]] = (),
) -> Inheritance:
    """Merge the spec in ``bundle`` into a new zone's spec, without changing any argument.

    Args:
        zone: the new zone.
        live: its manifest, with ``managedFields``.
        bundle: the spec and Secrets from the backup.
        missing_claims: (spec section, name) of each PVC that does not exist. Saved fields that need
            one are left out.

    Returns:
        The spec to start with, the fields that are added only once the zone is active (its
        addresses and backup schedule), the resulting zone, and the fields that are left out.

    Raises:
        Invalid: the result is not a valid spec.
    """
    assert zone.restore is not None
    saved = saved_part(bundle.spec)
    stated = _stated(live)
    ignored = [tuple(field.split(".")) for field in zone.restore.ignore or ()]
    left_out = [
        f"{_name(path)}: to be ignored, but not in the backup"
        for path in ignored
        if _at(saved, path) is None
    ]
    saved = without(saved, ignored)
    reasons = {
        path: f"PVC {claim} does not exist"
        for section, claim in missing_claims
        for path in _NEED_CLAIM[section]
    }
    if zone.name != bundle.zone or zone.restore.inactive:
        reasons |= dict.fromkeys(_EXCLUSIVE, f"the zone is a copy of {bundle.zone}")
    left_out += [
        f"{_name(path)}: {reason}"
        for path, reason in reasons.items()
        if _at(saved, path) not in (None, _at(live["spec"], path)) and _at(stated, path) is None
    ]
    saved = without(saved, reasons)
    first = complete(live, without(saved, _EXCLUSIVE))
    final = complete(live, saved)
    restored = zone.model_copy(update={"spec": parse(final, extra="forbid"), "stated": None})
    profile = None if ("profile",) in ignored else bundle.profile
    return Inheritance(first, restored, merge_patch(first, final), left_out, profile)


def complete(live: Manifest, saved: Manifest) -> Manifest:
    """Return a OneZone's spec, with saved values in the fields that its author has not stated."""
    stated = _stated(live)
    if any(_at(stated, path) is not None for path in _ALTERNATIVES):
        saved = without(saved, _ALTERNATIVES)
    return _merge(live["spec"], stated, saved, ())


def find_refusal(zone: OneZone, observed: ObservedZone) -> str | None:
    """Return why the operator would not accept this spec from a user; None if it would."""
    if (refusal := plan_not_allowed(zone, observed)) is not None:
        return refusal.sentence
    try:
        return find_refused_settings(parse_settings(zone.spec.config), observed.allowed)
    except BadConfig as error:
        return f"spec.config: {error}"


def merge_patch(before: Manifest, after: Manifest) -> Manifest:
    """Return the JSON merge patch that turns one document into another."""
    patch: Manifest = dict.fromkeys(before.keys() - after.keys())
    for key, value in after.items():
        if (old := before.get(key)) != value:
            is_nested = isinstance(old, dict) and isinstance(value, dict)
            patch[key] = merge_patch(before[key], value) if is_nested else value
    return patch


def _merge(spec: Manifest, stated: Manifest, saved: Manifest, parent: Path) -> Manifest:
    """Return ``spec`` with the ``saved`` value of each field that is not ``stated``, recursively.

    ``parent`` is the path of this section. A section that its author has disabled is left as it is.
    So is a stated list, attribute of config, or field in ``_WHOLE``.
    """
    if "enabled" in stated and spec.get("enabled") is False and parent != ("tls",):
        return spec
    merged = dict(spec)
    for key, value in saved.items():
        path = (*parent, key)
        if key not in stated or key not in spec:
            merged[key] = value
        elif isinstance(value, dict) and path not in _WHOLE and parent != ("config",):
            merged[key] = _merge(spec[key], stated[key], value, path)
    return merged


def _stated(live: Manifest) -> Manifest:
    """Return the tree of the keys that a OneZone's author has written.

    The API server fills in defaults. A field that was set to its default therefore counts only if
    client-side or server-side apply has recorded it.
    """
    spec = OneZoneSpec.model_validate(live["spec"])
    applied = read_applied(live["metadata"])
    documents = [spec.model_dump(by_alias=True, exclude_defaults=True), *applied]
    tree: Manifest = {}
    for document in documents:
        _add_keys(tree, document)
    return tree


def _add_keys(tree: Manifest, document: Any) -> None:
    """Add a document's nested keys to ``tree`` in place."""
    if isinstance(document, dict):
        for key, value in document.items():
            _add_keys(tree.setdefault(key.removeprefix("f:"), {}), value)


def parse(spec: Manifest, *, extra: Literal["ignore", "forbid"]) -> OneZoneSpec:
    """Validate a spec. Raises ``Invalid``, which names the field and quotes no value."""
    try:
        return OneZoneSpec.model_validate(spec, extra=extra)
    except ValidationError as error:
        first = error.errors(include_url=False, include_input=False)[0]
        raise Invalid(f"{_name(first['loc'])}: {first['msg']}. {ADVICE}") from None


def _at(document: Any, path: Path) -> Any:
    """Return the value at ``path`` in nested dicts, or None if it is absent."""
    for key in path:
        document = document.get(key) if isinstance(document, dict) else None
    return document


def _name(path: Iterable[object]) -> str:
    """Format a path for messages, such as "spec.backup.storage"."""
    return ".".join(map(str, ("spec", *path)))
