"""Decides whether the servers may get the requested image.

A *rolling upgrade* leads to the next minor version, and needs a zone at ``FLOOR`` that runs no data
migration. Servers that are all stopped, as in hibernation, may get any later version.

An image's version is in its tag. The running version is what the servers report, or that of their
image if none answers. An image that is held back is not written to the StatefulSet at all, so that
a lost pod is not recreated with it.
"""

from onezone_operator import naming
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.version import Version
from onezone_operator.reconcile.steps import Wait
from onezone_operator.resources.rewrites import applied_image

ZONE_LEVELS = frozendict({(0, 7): 8, (0, 8): 9})
"""The highest zone level of the previous release and of this one, which the operator supports."""

_PREVIOUS = min(ZONE_LEVELS)

FLOOR = ZONE_LEVELS[_PREVIOUS]
"""This release converts a zone of a lower level before it serves, with no way back."""

_RELEASE_LEVEL = "set spec.updateStrategy.holdLevel to false"


def plan_held_image(zone: OneZone, observed: ObservedZone) -> Wait | None:
    """Return a ``Wait`` that says why the spec's image is not rolled out, or None if it may be.

    Its reason is UpgradeBlocked if a user has to act, and otherwise UpgradeWaiting.
    """
    if _current_image(zone, observed) in {"", zone.spec.image}:
        return None
    wanted = Version.of_image(zone.spec.image or "")
    allowed = Version.parse(zone.metadata.annotations.get(naming.ALLOW_VERSION_ANNOTATION, ""))
    if wanted is not None and wanted == allowed:
        return None
    running = _running(zone, observed)
    if wanted is not None and running:
        if wanted.release < running[-1].release:
            return _judge_downgrade(zone, observed, running[-1], wanted)
        if wanted.release == running[0].release:
            return None
    if is_stopped(observed):
        if zone.spec.update_strategy.hold_level and _is_below_floor(zone, observed):
            return _blocked(
                f"it converts the zone to level {FLOOR}, with no way back. To agree,"
                f" {_RELEASE_LEVEL}"
            )
        return None
    return _judge_rollout(zone, observed, running[0] if running else None, wanted)


def hold_image(zone: OneZone, observed: ObservedZone) -> OneZone:
    """Return the zone with the servers' current image, if the requested one is held back."""
    if plan_held_image(zone, observed) is None:
        return zone
    image = _current_image(zone, observed)
    return zone.model_copy(update={"spec": zone.spec.model_copy(update={"image": image})})


def is_left_behind(zone: OneZone, observed: ObservedZone) -> bool:
    """Return True if existing servers stay with release 0.7 or an earlier one, pinned or held back.

    An upgrade of the operator does not restart them, so they get no new default yet.
    """
    if not (current := _current_image(zone, observed)):
        return False
    image = hold_image(zone, observed).spec.image or ""
    if (version := Version.of_image(image)) is None and image == current:
        version = next(iter(_reported(observed)), None)
    return version is not None and version.release <= _PREVIOUS


def hold_defaults(zone: OneZone, observed: ObservedZone) -> OneZone:
    """Return the zone without the default key and schedule, if it is left behind and has no key."""
    has_key = observed.sealing.default_key or zone.status.key_state
    if has_key or not zone.has_default_key or not is_left_behind(zone, observed):
        return zone
    stated = zone.stated or zone.spec
    schedule = {"schedule": stated.backup.schedule if stated.backup else None}
    backup = zone.spec.backup and zone.spec.backup.model_copy(update=schedule)
    spec = zone.spec.model_copy(update={"sealing": stated.sealing, "backup": backup})
    return zone.model_copy(update={"spec": spec})


def changes_image(zone: OneZone, observed: ObservedZone) -> bool:
    """Return True if the servers' template is about to get another image."""
    return hold_image(zone, observed).spec.image != _current_image(zone, observed)


def find_outdated(observed: ObservedZone) -> str:
    """Return what a user must do if the zone is older than the operator supports, or else "".

    Use it before a change that such servers would misread instead of refusing it.
    """
    if (reported := _reported(observed)) and reported[0].release < _PREVIOUS:
        return f"{reported[0]} is too old, so upgrade the zone first"
    if (held := _held_level(observed)) and held < FLOOR:
        return f"level {held} is held, and {FLOOR} is needed, so {_RELEASE_LEVEL} first"
    return ""


def _judge_rollout(
    zone: OneZone, observed: ObservedZone, oldest: Version | None, wanted: Version | None
) -> Wait | None:
    """Return what keeps the servers from being upgraded one by one, or None.

    A version is None if it is unknown. An image without one counts as this release or a later one.
    """
    needs_floor = (wanted is None or wanted.release > _PREVIOUS) and (
        oldest is None or oldest.release <= _PREVIOUS
    )
    if oldest is not None:
        is_too_old = needs_floor and oldest.release < _PREVIOUS
        if is_too_old or (wanted and wanted.release != (oldest.major, oldest.minor + 1)):
            patch = f"kubectl patch {naming.SINGULAR} {zone.name} -n {zone.namespace} --type merge"
            return _blocked(
                f"no rolling upgrade leads from {oldest} to it, so all servers must stop. Take a"
                f""" backup, and run: {patch} -p '{{"spec":{{"hibernated":true}}}}'. Once the"""
                " condition Hibernated is True, set that field to false: all servers then start"
                " with the new image"
            )
    if not observed.reports:
        return None  # Their image may not run at all.
    level = zone_level(zone, observed)
    if needs_floor and level is not None and level < FLOOR:
        if _held_level(observed) and zone.spec.update_strategy.hold_level is not False:
            return _blocked(f"it needs level {FLOOR}, but level {level} is held: {_RELEASE_LEVEL}")
        return _waiting(
            f"the zone has risen from level {level} to {FLOOR}, which needs all servers"
        )
    if oldest is None or wanted is None:
        return None
    if observed.data_migrations is None:
        return _waiting("a leader confirms that no data migration is running")
    if names := ", ".join(observed.data_migrations):
        return _waiting(f"these data migrations are done: {names}. See 'onezone migrations'")
    return None


def _judge_downgrade(
    zone: OneZone, observed: ObservedZone, newest: Version, wanted: Version
) -> Wait | None:
    """Return a refusal, unless ``wanted`` is known to open what ``newest`` has stored."""
    level = zone_level(zone, observed) or 0
    if newest.release not in ZONE_LEVELS or wanted.release not in ZONE_LEVELS:
        cause = f"{wanted} may not read the log and database of {newest}"
    elif level > (known := ZONE_LEVELS[wanted.release]):
        cause = f"the zone has level {level}, and {wanted} supports at most level {known}"
    else:
        return None
    return _blocked(
        f"{cause}. Restore a backup from before the upgrade into a new zone instead (override:"
        f" annotation {naming.ALLOW_VERSION_ANNOTATION} with the version)"
    )


def _blocked(cause: str) -> Wait:
    return Wait("UpgradeBlocked", f"The image is not rolled out: {cause}", is_trouble=True)


def _waiting(awaited: str) -> Wait:
    return Wait("UpgradeWaiting", f"The image is rolled out once {awaited}")


def _current_image(zone: OneZone, observed: ObservedZone) -> str:
    """Return the image of the StatefulSet, or of the pods that have outlived it, or else ""."""
    if (live := observed.objects.get(("StatefulSet", zone.name))) is not None:
        return applied_image(live)
    return next((pod.image for pod in observed.pods), "")


def _reported(observed: ObservedZone) -> list[Version]:
    """Return the versions that the servers report, oldest first."""
    return sorted(filter(None, (Version.parse(it.version) for it in observed.reports.values())))


def _running(zone: OneZone, observed: ObservedZone) -> list[Version]:
    """Return the versions that the servers report, or else that of their image, oldest first."""
    tagged = Version.of_image(_current_image(zone, observed))
    return _reported(observed) or ([tagged] if tagged else [])


def is_stopped(observed: ObservedZone) -> bool:
    """Return True if the zone has no pod, and its StatefulSet creates none."""
    return not observed.pods and not (observed.statefulset and observed.statefulset.replicas)


def zone_level(zone: OneZone, observed: ObservedZone) -> int | None:
    """Return the zone's level as the servers report it, or else as the status remembers it."""
    reported = (report.level.zone for report in observed.reports.values() if report.level)
    return max(reported, default=zone.status.level.current if zone.status.level else None)


def _held_level(observed: ObservedZone) -> int | None:
    """Return the level that the leader of an open zone reports as held, or None."""
    levels = (report.level for report in observed.reports.values() if not report.closed)
    return next((level.zone for level in levels if level and level.is_held), None)


def _is_below_floor(zone: OneZone, observed: ObservedZone) -> bool:
    """Return True if the zone's level, or its servers' version, is below the floor."""
    if any(version.release < _PREVIOUS for version in _running(zone, observed)):
        return True
    return (zone_level(zone, observed) or FLOOR) < FLOOR
