"""Tracks the backups that must be verified, because the zone was restored to an earlier state.

A backup is held until the backup survey has compared it, and if it differs, until an administrator
has reclaimed it. Nothing extends, merges or deletes it meanwhile. ``oned.resources.backups.chains``
writes the rows.
"""

import msgspec

from oned.model.calls.draft import DELETED, Draft
from oned.model.calls.json_rows import JsonRows
from oned.model.tables import zone_history
from oned.model.tables.entry import Reader
from oned.resources.datastores import repositories
from oned.resources.datastores.model import Datastore


class Awaited(msgspec.Struct, frozen=True):
    """A backup datastore whose survey is incomplete.

    Attributes:
        last_image: images with a higher ID are of the new history, and are not held.
        error: why the last attempt has failed; empty during the first.
        directories: if only a few are left, their names, and the ``images`` in them.
        is_given_up: nobody waits for it. It is still surveyed if it answers.
    """

    datastore: int
    last_image: int
    error: str = ""
    directories: tuple[str, ...] = ()
    images: tuple[int, ...] = ()
    is_given_up: bool = False


_AWAITED = JsonRows("RESTORE_BACKUP_DATASTORE_", Awaited)
DIFFERING = JsonRows("RESTORE_BACKUP_IMAGE_", bool)


def load(reader: Reader, datastore: int) -> Awaited | None:
    """Return the state of a datastore's unfinished survey, or None if it has none."""
    return _AWAITED.get(reader, datastore)


def awaited(reader: Reader) -> list[Awaited]:
    """List the unfinished surveys, except those that the zone has stopped waiting for."""
    return [survey for survey in _AWAITED.values(reader) if not survey.is_given_up]


def save(draft: Draft, survey: Awaited) -> None:
    """Store the state of a datastore's unfinished survey."""
    _AWAITED.put(draft, survey.datastore, survey)


def survey_new(draft: Draft, datastore: Datastore) -> None:
    """Request a survey of a new backup datastore if the zone was restored: it may hold backups."""
    if repositories.has_backup_files(datastore) and zone_history.was_rebuilt(
        zone_history.read(draft.call.reader)
    ):
        save(draft, Awaited(datastore.oid, last_image=-1, is_given_up=True))


@DELETED.of(Datastore)
def end(draft: Draft, datastore: Datastore) -> None:
    """Delete the datastore's pending survey, so that it no longer holds any backups.

    Backups that were found to differ stay held.
    """
    _AWAITED.put(draft, datastore.oid, None)


def is_unsurveyed(reader: Reader, *, datastore: int, image: int) -> bool:
    """Return True if the backup ``image`` still awaits the survey of its datastore."""
    survey = load(reader, datastore)
    if survey is None or image > survey.last_image:
        return False
    return not survey.directories or image in survey.images


def differs(reader: Reader, image: int) -> bool:
    """Return True if the survey found that the files of backup ``image`` do not match the image."""
    return bool(DIFFERING.get(reader, image))
