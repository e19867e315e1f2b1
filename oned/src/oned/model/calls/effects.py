"""Side effects that a call can request. ``oned.transactions.effects`` runs them."""

from collections.abc import Mapping
from dataclasses import dataclass

from oned.model.federation.joining import Accounts, Inquiry, Token
from oned.model.federation.membership import Credentials
from oned.raft.types import ServerId


@dataclass(frozen=True, slots=True)
class TransferLeadership:
    """Transfer leadership to ``to``. The call answers with the new leader's id.

    Attributes:
        any_will_do: the caller named no target, so any new leader is a success.
    """

    to: ServerId
    any_will_do: bool


@dataclass(frozen=True, slots=True)
class StepDown:
    """Transfer leadership to anybody, and let the next leader answer this call."""

    otherwise: str
    """The error when no server takes over."""


@dataclass(frozen=True, slots=True)
class SendSnapshot:
    """Send a server all of the database."""

    to: ServerId


@dataclass(frozen=True, slots=True)
class AllowRestart:
    """Let a server stop, unless another one is about to; the call's answer is its id.

    Attributes:
        unwell: other voters that are unavailable, with the reason for each.
    """

    server: ServerId
    unwell: Mapping[ServerId, str]


@dataclass(frozen=True, slots=True)
class JoinFederation:
    """Apply to the token's master, and become its slave. The answer is the zone's new ID."""

    token: Token
    inquiry: Inquiry
    credentials: Credentials
    accounts: Accounts


@dataclass(frozen=True, slots=True)
class AcceptClock:
    """Make this server's clock the zone's time."""


type Effect = (
    TransferLeadership | StepDown | SendSnapshot | AllowRestart | JoinFederation | AcceptClock
)
