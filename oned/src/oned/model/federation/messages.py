"""Defines the requests and replies between zones, and the interface that sends them.

Each message between members carries its sender's epoch, which names the master.
"""

from enum import StrEnum
from typing import Protocol

from msgspec import Struct

from oned.base.errors import OnedError
from oned.model.access.callers import Caller
from oned.model.accounts.denials import Denial
from oned.model.federation.log import Branch, Position, Record, Scan, Version
from oned.model.federation.membership import FEDERATION_LEVEL, FIRST_LEVEL, Epoch, MemberZone
from oned.model.federation.successions import Successions
from oned.model.tables.entry import Row

MESSAGE_MAX = 32 * 2**20
"""Bytes of an encoded request or reply."""

CALL_SECONDS = 20.0
"""The longest that a zone waits for a reply. A link needs no deadline of its own."""

type Secrets = dict[str, str]
"""The clear text of each encrypted value in a message. The receiver encrypts it with its key."""


class Past(StrEnum):
    """An applicant's earlier membership in a federation. A restore may have erased the record."""

    NONE = "none"
    IMPORTED = "imported"
    LEFT = "left"
    MEMBER = "member"


class FormerSlave(Struct, frozen=True, kw_only=True):
    """An applicant's identity so far.

    Attributes:
        origin: hashes that all zones of one federation have.
        template: the zone's own attributes.
        federation: the UUID of its last one, if it knows that.
    """

    zone_id: int
    origin: tuple[str, ...]
    template: str
    past: Past = Past.IMPORTED
    name: str = ""
    federation: str = ""


class Applicant(Struct, frozen=True, kw_only=True):
    """A zone that asks to join.

    Attributes:
        secret: from its token.
        addresses: ``host:port`` of its servers.
        endpoint: where clients reach it.
    """

    secret: str
    certificate: str
    addresses: tuple[str, ...]
    endpoint: str
    level: int = FEDERATION_LEVEL
    former: FormerSlave | None = None
    wants_new_id: bool = False


class Admission(Struct, frozen=True, kw_only=True):
    """The master's answer to an applicant. ``lineage`` has the digests of its certificates."""

    zone_id: int
    name: str
    endpoint: str
    epoch: Epoch
    lineage: tuple[str, ...] = ()


class _Message(Struct, frozen=True, kw_only=True, tag=True):
    epoch: Epoch
    is_protected: bool = False
    """The sender protects its credentials, so the receiver must too.

    It is set in requests, and in the replies that carry shared rows.
    """


class Probe(_Message, frozen=True, kw_only=True):
    """Ask any zone for its epoch. Tell it where the sender is reached, and whom it has expelled."""

    addresses: tuple[str, ...] = ()
    expelled: tuple[str, ...] = ()
    successions: Successions = ()


class Pull(_Message, frozen=True, kw_only=True):
    """Ask for the records after ``cursor``.

    Attributes:
        cursor: None to begin a snapshot.
        scan: also ask for the next pages of a snapshot.
        may_wait: if there is nothing new, the master may wait a few seconds for it.
        wants_role: ask the master to hand over once the sender has all records.
        level: the newest federation level that the sender knows.
        owners: during a snapshot, the highest user and group ID that the sender has seen.
    """

    cursor: Position | None
    scan: Scan | None = None
    may_wait: bool = False
    wants_role: bool = False
    level: int = FIRST_LEVEL
    owners: tuple[int, int] | None = None


class Forward(_Message, frozen=True, kw_only=True):
    """Run a method for a user whom the sender has authenticated.

    Attributes:
        prepared: the answer of the method's ``prepare``, if it has one.
        key: the call's idempotency key, from the federation's level ``SAFE_DEFAULTS`` on.
        session: the ``Once.session_digest`` of a call whose sender has given it a key.
        is_inquiry: only answer from the key's receipt, and fail with NO_EXISTS if there is none.
    """

    method: str
    arguments: tuple[str | int | bool | tuple[int, ...], ...]
    caller: Caller
    secrets: Secrets = {}
    prepared: str = ""
    key: str = ""
    session: str = ""
    is_inquiry: bool = False


class Recall(_Message, frozen=True, kw_only=True):
    """Answer from the receipt of a ``Forward`` whose session the sender no longer accepts.

    It fails with NO_EXISTS unless the user ``uid`` has a receipt for this very call and session.
    """

    method: str
    arguments: tuple[str | int | bool | tuple[int, ...], ...]
    uid: int
    key: str
    session: str


class Cleanup(_Message, frozen=True, kw_only=True):
    """Remove the ACL rules and VDC members that name a deleted object of the sender."""

    object_type: int
    oid: int


class Deny(_Message, frozen=True, kw_only=True):
    """Apply denials of one user, which the sender has stored without the master."""

    denials: tuple[Denial, ...]


class Leave(_Message, frozen=True, kw_only=True):
    """The sender has left the federation."""


class Survey(_Message, frozen=True, kw_only=True):
    """A recovering master asks a slave what it knows, and for the pages at ``scan``."""

    scan: Scan | None = None
    expelled: tuple[str, ...] = ()


class Fate(StrEnum):
    """What the master is to do with an account of a zone that has joined.

    ``DISABLE`` adopts it disabled. ``RELEASE`` only reserves an ID for its objects. ``AMEND`` is
    for a user whom the master has too.
    """

    ADOPT = "adopt"
    DISABLE = "disable"
    RELEASE = "release"
    AMEND = "amend"


class Candidate(Struct, frozen=True, array_like=True):
    """A user or group of the sender. One that it has deleted has no ``body``."""

    is_user: bool
    oid: int
    name: str
    mark: str
    fate: Fate
    body: str = ""


class Adopt(_Message, frozen=True, kw_only=True):
    """Offer accounts to the master. New IDs must be above ``last_ids`` of users and groups."""

    candidates: tuple[Candidate, ...]
    last_ids: tuple[int, int]
    secrets: Secrets = {}


type Request = Survey | Probe | Pull | Forward | Recall | Cleanup | Deny | Adopt | Leave


class Page(Struct, frozen=True):
    """All rows of a shared part after the previous page, up to the last of ``rows`` or the end."""

    rows: tuple[Row, ...]
    is_last: bool


class Batch(_Message, frozen=True, kw_only=True):
    """Records, and then pages as of the last record.

    Attributes:
        head: the master's last record.
        records: if the request had no cursor, one that only marks the snapshot's position.
        branch: set during a snapshot.
    """

    head: int
    records: tuple[Record, ...] = ()
    pages: tuple[Page, ...] = ()
    branch: Branch | None = None
    secrets: Secrets = {}


class UnknownCursor(_Message, frozen=True, kw_only=True):
    """The master's log cannot continue from the cursor: the sender needs a snapshot."""

    branch: Branch


class Done(_Message, frozen=True, kw_only=True):
    """The request was carried out, and its change is in the records up to ``head``."""

    head: int = 0
    response: bytes = b""
    warnings: tuple[str, ...] = ()


class Failed(_Message, frozen=True, kw_only=True):
    """The request failed, with the members of a ``Failure``."""

    code: int
    text: str
    object_id: int = -1
    kind: str = ""
    attribute: str = ""
    reason: str = ""
    reason_code: str = ""


class OtherEpoch(_Message, frozen=True, kw_only=True):
    """Nothing was done: this zone is not the master of the request's epoch. It answers a probe.

    Attributes:
        informed: the zones that are known to have the asking zone's newest certificate.
        master_at: where it reaches the epoch's master. The asking zone may have moved, too.
    """

    expelled: tuple[str, ...] = ()
    successions: Successions = ()
    informed: tuple[int, ...] = ()
    master_at: tuple[str, ...] = ()


class Surveyed(_Message, frozen=True, kw_only=True):
    """A slave's answer to a survey.

    Attributes:
        former_members: the zones that are out, according to its rows.
        last_id: the highest shared ID that it has seen.
    """

    version: Version
    expelled: tuple[str, ...]
    former_members: tuple[int, ...]
    last_id: int
    pages: tuple[Page, ...] = ()
    secrets: Secrets = {}


class Adopted(_Message, frozen=True, kw_only=True):
    """The ID and name that each of the offered accounts has in the master."""

    places: tuple[tuple[int, str], ...]


type Reply = Surveyed | Batch | Adopted | UnknownCursor | Done | Failed | OtherEpoch


class LinkError(OnedError):
    """A request got no reply.

    Attributes:
        may_have_run: False only if the other zone cannot have carried it out.
    """

    def __init__(self, reason: str, *, may_have_run: bool) -> None:
        super().__init__(reason)
        self.may_have_run = may_have_run


class Untrusted(LinkError):
    """One of the two zones does not know the other's certificate, which may be a new one."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason, may_have_run=False)


class Link(Protocol):
    """The connection to the leader of one other zone."""

    async def call(self, request: Request) -> Reply:
        """Send a request once, and return the reply. Calls may run concurrently.

        Raises:
            LinkError: there is no reply.
        """
        ...

    async def introduce(self, known: Successions) -> list[Successions]:
        """Exchange certificate successions with the servers of the other zone.

        Sends the successions ``known``, and returns those of each server that answers. Never
        raises.
        """
        ...


class Connect(Protocol):
    def __call__(self, zone: MemberZone, /) -> Link:
        """Return the link to a zone. This is called for each request, and must not wait."""
        ...
