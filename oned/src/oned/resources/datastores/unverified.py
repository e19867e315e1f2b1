"""The backups that the zone cannot rely on, because its database has gone back in time.

A backup is *held* until its datastore is surveyed, and if it differs, until it is reclaimed.
Nothing extends, merges or deletes it meanwhile. ``oned.resources.backups.chains`` writes the rows.
"""

from __future__ import annotations

import msgspec

from oned.model.calls.draft import DELETED, Draft
from oned.model.tables import attributes, rows
from oned.model.tables.entry import Reader
from oned.resources.datastores.model import Datastore

_AWAITED, DIFFERING = "RESTORE_BACKUP_DATASTORE_", "RESTORE_BACKUP_IMAGE_"
_BETWEEN = rows.loose(
    attributes.TABLE,
    "SELECT name, body FROM system_attributes WHERE name BETWEEN ? AND ? ORDER BY name",
)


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


def load(reader: Reader, datastore: int) -> Awaited | None:
    body = attributes.read(reader, f"{_AWAITED}{datastore}")
    return msgspec.json.decode(body, type=Awaited) if body else None


def awaited(reader: Reader) -> list[Awaited]:
    """List the backup datastores that the zone waits for."""
    bodies = rows_named(reader, _AWAITED).values()
    surveys = (msgspec.json.decode(body, type=Awaited) for body in bodies)
    return [survey for survey in surveys if not survey.is_given_up]


def save(draft: Draft, survey: Awaited) -> None:
    body = msgspec.json.encode(survey).decode()
    draft.put(attributes.ROWS, attributes.Attribute(f"{_AWAITED}{survey.datastore}", body))


@DELETED.of(Datastore)
def end(draft: Draft, datastore: Datastore) -> None:
    """Stop surveying a datastore."""
    draft.delete(attributes.ROWS, f"{_AWAITED}{datastore.oid}")


def is_unsurveyed(reader: Reader, *, datastore: int, image: int) -> bool:
    """Whether nobody has checked yet that the files of a backup image still exist."""
    survey = load(reader, datastore)
    if survey is None or image > survey.last_image:
        return False
    return not survey.directories or image in survey.images


def differs(reader: Reader, image: int) -> bool:
    """Whether the survey has found other files than a backup image lists."""
    return attributes.read(reader, f"{DIFFERING}{image}") is not None


def rows_named(reader: Reader, prefix: str) -> dict[str, str]:
    """Return the bodies of the zone's attributes whose names begin with ``prefix``."""
    return {str(name): str(body) for name, body in reader.rows(*_BETWEEN(prefix, f"{prefix}~"))}
