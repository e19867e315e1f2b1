"""Checks a zone, its backups and its tasks against the administrator's allowlist.

Every reference to something that the user might not be able to access without the operator is
declared in ``allowed_fields``, with the chart value that allows it. A OneZone with a reference that
is not allowed is not reconciled: its servers keep running unchanged.
"""

from collections.abc import Iterable, Iterator
from fnmatch import fnmatchcase
from itertools import chain
from typing import NamedTuple

from onezone_operator import naming
from onezone_operator.config import Allowed
from onezone_operator.models.backups import BackupStorage
from onezone_operator.models.config_rules import find_guard
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone, OneZoneSpec
from onezone_operator.models.zone_config import Setting, secret_names
from onezone_operator.reconcile.allowed_fields import (
    ZONE_RULES,
    Rule,
    evaluate,
    location_rule,
    storage_rules,
)
from onezone_operator.reconcile.pod_rules import find_forbidden
from onezone_operator.reconcile.steps import Step, Wait
from onezone_operator.resources.metadata import is_foreign

NOT_ALLOWED = "NotAllowed"
"""Reason of conditions and events."""


class Use(NamedTuple):
    """A field's reference to something outside the zone."""

    path: str
    name: str
    kind: str
    """The field of ``Allowed`` that must list it."""


def plan_not_allowed(zone: OneZone, observed: ObservedZone) -> Step | None:
    """Return a ``Wait`` that explains the zone's first forbidden or unlisted reference, or None."""
    # The default key is the zone's own, and the default PVC is checked for each backup.
    stated = zone.stated or zone.spec
    spec = zone.spec.model_copy(update={"sealing": stated.sealing, "backup": stated.backup})
    uses = chain(_uses(spec, observed.default_image, zone.namespace), _ssh_uses(zone, observed))
    refused = find_forbidden(zone) or find_refused(uses, observed.allowed)
    return None if refused is None else Wait(NOT_ALLOWED, refused, is_trouble=True)


def find_refused_settings(settings: tuple[Setting, ...], allowed: Allowed) -> str | None:
    """Return an error message if spec.config uses an attribute or Secret that is not allowed.

    Otherwise return None. Only sensitive attributes, such as drivers and paths, need an entry.
    """
    entries = (find_guard(setting.path) for setting in settings)
    guarded = (Use("spec.config", entry, "config") for entry in entries if entry)
    secrets = (Use("spec.config", name, "secrets") for name in secret_names(settings))
    return find_refused(chain(guarded, secrets), allowed)


def find_refused_storage(
    storage: BackupStorage, allowed: Allowed, *, namespace: str = ""
) -> str | None:
    """Return an error message if a zone in ``namespace`` may not use ``storage``, or else None."""
    uses = _evaluate(storage_rules("spec.storage"), {"storage": storage}, namespace=namespace)
    return find_refused(uses, allowed)


def find_refused_location(
    location: str, storage: BackupStorage | None, allowed: Allowed
) -> str | None:
    """Return an error message if ``location`` is an S3 URL in an unlisted bucket, or else None."""
    uses = _evaluate([location_rule("spec")], {"location": location, "storage": storage})
    return find_refused(uses, allowed)


def find_refused(uses: Iterator[Use], allowed: Allowed) -> str | None:
    """Return an error message for the first reference that is not allowed, or None if all are."""
    for use in uses:
        patterns = getattr(allowed, use.kind)
        # The brackets of an IPv6 URL would be a character class in a pattern.
        if use.name not in patterns and not any(
            fnmatchcase(use.name, pattern) for pattern in patterns
        ):
            value = Allowed.model_fields[use.kind].alias or use.kind
            return (
                f"{use.path}: {use.name} is not allowed. An administrator of the operator can add"
                f" it to the chart's value allowed.{value}"
            )
    return None


def _evaluate(rules: Iterable[Rule], spec: object, **context: str) -> Iterator[Use]:
    """Yield the references in ``spec`` that need an allowlist entry according to ``rules``."""
    return map(Use._make, evaluate(rules, {"spec": spec}, **context))


def _uses(spec: OneZoneSpec, default_image: str, namespace: str) -> Iterator[Use]:
    """Yield all references in a OneZone's spec that ``ZONE_RULES`` require an entry for."""
    return _evaluate(ZONE_RULES, spec, namespace=namespace, default_image=default_image)


def _ssh_uses(zone: OneZone, observed: ObservedZone) -> Iterator[Use]:
    """Yield a reference to the zone's SSH Secret, if it exists and belongs to something else.

    No field names that Secret: a zone called ``git`` simply mounts ``git-ssh``.
    """
    name = naming.ssh_secret_name(zone.name)
    live = observed.objects.get(("Secret", name))
    if live is not None and is_foreign(zone, live):
        yield Use("The existing Secret for SSH", name, "secrets")
