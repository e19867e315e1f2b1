"""Stable names for the errors that code has to recognise, so that none depends on their wording."""

from enum import StrEnum


class ReasonCode(StrEnum):
    """The cause of an error. The values are stored and sent to other zones: never change one."""

    ZONE_DISABLED = "ZoneDisabled"
    """A call was refused because the zone is disabled."""
    TAKEN_OVER = "TakenOver"
    """The zone is inactive because its hosts obey a restored copy of it."""
    CREATION_FAILED = "CreationFailed"
    """An image's file could not be created. The operator reads this code."""
    ADOPTION_FAILED = "AdoptionFailed"
    """An imported image could not be converted, which can be tried again."""
