"""Where backups are kept, and the query about them."""

from __future__ import annotations

from typing import Literal, TypedDict

from oned.agent.protocol.bucket import Bucket


class ObjectStore(TypedDict):
    """The bucket of a restic datastore. The leader adds its keys when it sends an order.

    Attributes:
        bucket: its URL is the endpoint and the name, as restic takes them.
        authority: a file on the host with the CAs to trust; empty for the system's.
    """

    bucket: Bucket
    authority: str
    verifies: bool


class _RepositoryOptions(TypedDict, total=False):
    password: str
    store: ObjectStore


class Repository(_RepositoryOptions):
    """The directory with a VM's backups, on a host that is reached by SSH or in a ``store``.

    Attributes:
        datastore: its id. The leader adds its ``password`` when it sends an order.
        options: further arguments of the driver's program.
    """

    datastore: int
    driver: str
    user: str
    host: str
    path: str
    options: list[str]


class Describe(TypedDict):
    """Ask for the ``description`` of a backup and its ``disks``, in the result's details.

    The description is base64, in ``wire.pieces``. Any ``firmware`` file is in pieces too.

    Without a ``source``, ask for the ``space`` of the repository.
    """

    query: Literal["backup"]
    repository: Repository
    source: str


class SurveyBackups(TypedDict):
    """Ask what a backup datastore holds. The answer is in the result's details.

    ``directories`` gives a ``Listing`` of the datastore, and ``labels`` one of the backups in a
    directory, each after ``name``. ``backup`` gives the ``BackupDetails`` of the source ``name``.
    """

    query: Literal["backups"]
    repository: Repository
    about: Literal["directories", "labels", "backup"]
    name: str


class Listing(TypedDict):
    """A page of directories, or of sources with their labels."""

    entries: dict[str, str]
    has_more: bool


class BackupDetails(TypedDict):
    """The texts are in ``wire.pieces``. One is empty if it is missing or too long for a reply."""

    files: list[str]
    size_mb: int
    date: int
    description: list[str]
    record: list[str]
