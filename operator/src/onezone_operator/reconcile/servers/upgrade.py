"""Checks the upgrade path from the running version of oned to the requested image.

An image's version is in its tag; an image without one (a branch, a digest) is not checked. The
running version is what the servers report, or the StatefulSet's image if none answers. A blocked
image is not written to the StatefulSet at all, so that a lost pod is not recreated with it.
"""

import re
from dataclasses import dataclass

from onezone_operator import naming
from onezone_operator.models.observed import Manifest, ObservedZone, ServerReport
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.steps import Wait
from onezone_operator.resources.rewrites import applied_image

_VERSION = re.compile(r"^v?(\d{1,4})\.(\d{1,4})\.(\d{1,6})(?:(?:[-+]|\.dev)[0-9A-Za-z.+-]*)?$")

LOG_FORMATS: dict[tuple[int, int], int] = {
    (0, 1): 1,
    (0, 2): 2,
    (0, 3): 2,
    (0, 4): 2,
    (0, 5): 2,
    (0, 6): 2,
    (0, 7): 2,
    (0, 8): 2,
}
"""The log and database format of each minor version.

A downgrade is allowed only within one format, and an unlisted version is assumed to have its own.
"""

ZONE_LEVELS: dict[tuple[int, int], int] = {
    (0, 2): 3,
    (0, 3): 4,
    (0, 4): 5,
    (0, 5): 6,
    (0, 6): 7,
    (0, 7): 8,
    (0, 8): 8,
}
"""The highest zone level that a minor version can open."""

LAST_MINORS: dict[int, int] = {}
"""The last minor version of each major one, from which alone the next major version can be reached.

A major version without an entry has no such path yet.
"""


@dataclass(frozen=True, order=True, slots=True)
class Version:
    """A version of oned."""

    major: int
    minor: int
    patch: int

    def __str__(self) -> str:
        return f"{self.major}.{self.minor}.{self.patch}"

    @classmethod
    def parse(cls, text: str) -> Version | None:
        """Parse a version, or return None."""
        match = _VERSION.match(text)
        return None if match is None else cls(*(int(part) for part in match.groups()))

    @classmethod
    def of_image(cls, image: str) -> Version | None:
        """The version in an image's tag; a digest that follows it does not matter."""
        path = image.partition("@")[0].rpartition("/")[2]
        return cls.parse(path.partition(":")[2])


_AMBIGUOUS, _RELEASE_0_2 = Version(0, 1, 0), Version(0, 2, 0)
"""Releases 0.1 and 0.2 both report 0.1.0, and the charts of both use it as the image's tag."""


def judge_path(running: Version, wanted: Version) -> str | None:
    """Return why ``wanted`` may not follow ``running``, or None if it may."""
    before = (running.major, running.minor)
    after = (wanted.major, wanted.minor)
    if before == after:
        return None
    if after < before:
        return _judge_downgrade(running, wanted)
    if running.major == wanted.major:
        if wanted.minor == running.minor + 1:
            return None
        between = f"{running.major}.{running.minor + 1}"
        return f"{running} to {wanted} skips a minor version: go to {between} first"
    last = LAST_MINORS.get(running.major)
    if wanted.major != running.major + 1 or last is None:
        return f"there is no path from {running} to {wanted}"
    if running.minor != last or wanted.minor != 0:
        return f"{wanted.major}.0 follows {running.major}.{last}: go from {running} by way of it"
    return None


def _judge_downgrade(running: Version, wanted: Version) -> str | None:
    """Return why the downgrade is refused, or None if both versions have the same log format."""
    known = LOG_FORMATS.get((running.major, running.minor))
    if known is not None and known == LOG_FORMATS.get((wanted.major, wanted.minor)):
        return None
    return (
        f"{wanted} is older than {running}, which runs, and may not read its log and database: "
        "restore a backup into a new zone instead"
    )


def find_blocked(zone: OneZone, observed: ObservedZone) -> str | None:
    """Return why the spec's image must not be rolled out, or None if it may be."""
    live = observed.objects.get(("StatefulSet", zone.name))
    wanted = Version.of_image(zone.spec.image or "")
    if live is None or wanted is None or applied_image(live) == zone.spec.image:
        return None
    if Version.parse(zone.metadata.annotations.get(naming.ALLOW_VERSION_ANNOTATION, "")) == wanted:
        return None
    if _is_patch(observed, wanted):
        return None
    for running in _running(observed, live):
        if wanted == _AMBIGUOUS and judge_path(running, _RELEASE_0_2) is None:
            continue  # If it is 0.1 after all, the first pod refuses its data and the roll stops.
        reason = judge_path(running, wanted)
        if reason is not None:
            return reason
    return _judge_level(observed, wanted)


def _judge_level(observed: ObservedZone, wanted: Version) -> str | None:
    """Return a refusal if ``wanted`` is too old for the zone's level (data format), or else
    None.
    """
    release = _RELEASE_0_2 if wanted == _AMBIGUOUS else wanted
    known = ZONE_LEVELS.get((release.major, release.minor))
    reached = max(
        (report.level.zone for report in observed.reports.values() if report.level), default=0
    )
    if known is None or reached <= known:
        return None
    return (
        f"the zone has level {reached}, and {wanted} supports at most level {known}: "
        "restore a backup from before the upgrade into a new zone instead"
    )


def hold_image(zone: OneZone, observed: ObservedZone) -> OneZone:
    """Return the zone with the StatefulSet's current image, if the requested one is blocked."""
    if find_blocked(zone, observed) is None:
        return zone
    image = applied_image(observed.objects["StatefulSet", zone.name])
    return zone.model_copy(update={"spec": zone.spec.model_copy(update={"image": image})})


def _running(observed: ObservedZone, live: Manifest) -> list[Version]:
    """Return the oldest and the newest version that the servers report.

    If none reports one, return only the version in the image tag of the StatefulSet ``live``, or
    [].
    """
    reported = [_release(report) for report in observed.reports.values()]
    known = sorted(version for version in reported if version is not None)
    if known:
        return [known[0], known[-1]]
    image_version = Version.of_image(applied_image(live))
    return [] if image_version is None else [image_version]


def _release(report: ServerReport) -> Version | None:
    """Return the version that a server runs, or None if its report has no valid one.

    Releases 0.1 and 0.2 both report "0.1.0". They are told apart by ``report.level``, which only
    0.2 has.
    """
    version = Version.parse(report.version)
    return _RELEASE_0_2 if version == _AMBIGUOUS and report.level is not None else version


def _is_patch(observed: ObservedZone, wanted: Version) -> bool:
    """Return True if servers report versions, all with the major and minor number of ``wanted``.

    Release 0.2 reports 0.1.0, so it matches a tag of 0.1.x.
    """
    reported = [Version.parse(report.version) for report in observed.reports.values()]
    return {(version.major, version.minor) for version in reported if version} == {
        (wanted.major, wanted.minor)
    }


def plan_blocked_upgrade(zone: OneZone, observed: ObservedZone) -> Wait | None:
    """Return a ``Wait`` that says why the spec's image is not rolled out, or None if it is."""
    if (reason := find_blocked(zone, observed)) is None:
        return None
    return Wait(
        "UpgradeBlocked",
        f"The image is not rolled out: {reason} (override: annotation "
        f"{naming.ALLOW_VERSION_ANNOTATION} with the version)",
        is_trouble=True,
    )
