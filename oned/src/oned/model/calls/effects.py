"""What a call wants done beside the tables; ``oned.transactions.effects`` does it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TypeAlias

from oned.raft.types import ServerId


@dataclass(frozen=True, slots=True)
class TransferLeadership:
    """Let ``to`` lead; the call's answer is who leads then.

    Attributes:
        any_will_do: nobody in particular was asked for.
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
        unwell: the other voters without which the zone would have to do, and why.
    """

    server: ServerId
    unwell: Mapping[ServerId, str]


Effect: TypeAlias = TransferLeadership | StepDown | SendSnapshot | AllowRestart
