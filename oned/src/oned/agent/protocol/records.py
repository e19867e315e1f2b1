"""Defines the messages that write VM records to hosts, and the survey that reads them back.

Hosts can read only a record's header.
"""

from __future__ import annotations

import re
from typing import Literal, NamedTuple, TypedDict, Union, final

FILE = ".record"
"""The record's name in a VM's directory. The names of unfinished writes begin with it too."""

DETACHED = "records"
"""A system datastore's directory for the records of stored VMs without files, by subject."""

ROSTER = "hosts"
"""The name of the *roster* in a host's journal: the zone's list of hosts, sealed like a record."""

VERSION = 1
LENGTH_MAX = 640 * 1024
"""The most characters of a sealed record, which has to fit into one reply of a host."""

DAMAGED = "damaged"
"""A survey returns this in place of a file that is unreadable or not shaped like a record."""

_MAGIC = "onezone-vm-record"
_NUMBER = r"(\d{1,18})"
_SEALED = re.compile(
    rf"{_MAGIC}:{_NUMBER}:([\w-]+):{_NUMBER}:([\w.]*):{_NUMBER}:[\w+/=]+", re.ASCII
)


class Stamp(NamedTuple):
    """The point of a zone's log that a record describes. A newer record has a greater stamp.

    Attributes:
        began: when the history began, in seconds since the epoch; always after its ancestors.
        applied: the index of the last applied log entry.
    """

    began: int
    history: str
    applied: int


class Header(NamedTuple):
    """The clear part of a sealed record. ``subject`` is that of the VM's orders."""

    version: int
    subject: str
    stamp: Stamp

    def render(self) -> str:
        """Return the header as the colon-separated prefix of a sealed record."""
        return ":".join(map(str, (_MAGIC, self.version, self.subject, *self.stamp, "")))


def header_of(sealed: str) -> Header | None:
    """Parse a record's header without verifying it; None if the text is not a record."""
    match = _SEALED.fullmatch(sealed) if len(sealed) <= LENGTH_MAX else None
    if match is None:
        return None
    return Header(int(match[1]), match[2], Stamp(int(match[3]), match[4], int(match[5])))


class Deposit(TypedDict):
    """A sealed record, and the directory that gets it.

    Attributes:
        serial: unique in the leader's term.
        is_detached: the directory is in ``DETACHED``, and is created if it is missing.
    """

    directory: str
    sealed: str
    serial: int
    is_detached: bool


class Marked(TypedDict, total=False):
    """How far the leader's log had come when it sent this. The host keeps the last mark."""

    mark: str


class Carrier(Marked, total=False):
    """The record that an order gets when it is sent. Neither the log nor a journal stores it."""

    record: Deposit


class WriteRecords(Marked):
    """Write records. The result's ``details`` are ``Written``.

    Attributes:
        obsolete: directories in ``DETACHED`` to delete.
        datastores: those whose directories in ``DETACHED`` the host lists afterwards.
    """

    query: Literal["write-records"]
    deposits: list[Deposit]
    obsolete: list[str]
    datastores: list[str]


class Written(TypedDict, total=False):
    """Why a write or deletion failed, by directory; and the directories that were asked for."""

    errors: dict[str, str]
    detached: list[str]


class Survey(TypedDict):
    """Ask for one ``Page`` of a host's VMs, which is the result's ``details``. Changes nothing.

    Attributes:
        root: DATASTORE_LOCATION. Each datastore in it is read, also one that the zone lacks.
        local: the directories of further datastores, which need not exist on this host.
        shared: those of shared datastores that this host reads for all. They must be mounted.
        skipped: those of shared datastores that another host reads.
        with_domains: False for a storage host, which may lack libvirt.
        after: the ``next`` of the previous page; empty for the first.
    """

    query: Literal["survey-vms"]
    root: str
    local: list[str]
    shared: list[str]
    skipped: list[str]
    with_domains: bool
    after: str


@final
class Directory(TypedDict):
    """A VM's directory: ``<datastore>/<VM ID>``, or one in ``stored`` or ``DETACHED`` there.

    Attributes:
        subject: that of the VM which owns it; empty if it is not marked, as OpenNebula leaves it.
        record: the pieces of the sealed record; none if there is no such file.
        files: such as ``disk.0``, ``disk.0.snap/1`` and ``checkpoint``, without hidden ones.
        is_incoming: a migration or resume has begun this copy, and has not adopted it.
    """

    path: str
    subject: str
    record: list[str]
    files: list[str]
    is_incoming: bool


class DomainDisk(TypedDict):
    """A drive. ``source`` is a file, a device or ``pool/volume``; empty without a medium."""

    target: str
    source: str
    is_cdrom: bool


class DomainNic(TypedDict):
    bridge: str
    mac: str
    tap: str


@final
class Domain(TypedDict):
    """An active domain named ``one-<VM ID>``. ``halted`` is its state, unless the guest runs."""

    name: str
    uuid: str
    halted: str
    disks: list[DomainDisk]
    nics: list[DomainNic]
    ports: list[int]


class Page(TypedDict):
    """A part of a survey.

    Attributes:
        unlisted: datastores that are marked as shared, and that the query does not name. They
            were not read: name them as ``shared`` for one host.
        errors: why a datastore or a VM's directory could not be read, by its path.
        next: empty on the last page.
    """

    directories: list[Directory]
    domains: list[Domain]
    unlisted: list[str]
    errors: dict[str, str]
    next: str


class RosterQuery(TypedDict):
    """Store a roster, unless ``sealed`` is empty. The result's ``details`` are ``StoredRoster``."""

    query: Literal["roster"]
    sealed: str
    with_text: bool


class StoredRoster(TypedDict, total=False):
    """The subject of the host's roster, and if asked for its text. Empty if there is none."""

    subject: str
    pieces: list[str]


RecordQuery = Union[WriteRecords, Survey, RosterQuery]
