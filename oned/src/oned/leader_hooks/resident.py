"""The context that a hook gets, and the interface of hooks that run inside the daemon."""

from dataclasses import dataclass
from enum import StrEnum
from typing import TYPE_CHECKING, Protocol

from oned.agent.backoff import Backoff

if TYPE_CHECKING:
    from collections.abc import Sequence

__all__ = ["Backoff", "Occasion", "Resident", "Side"]


class Side(StrEnum):
    """The two roles that have a hook."""

    LEADER = "leader"
    FOLLOWER = "follower"


@dataclass(frozen=True, slots=True)
class Occasion:
    """Why a hook runs: which server took which role in which term."""

    side: Side
    term: int
    server_id: int
    server_name: str

    def environment(self) -> dict[str, str]:
        """The variables that every hook gets."""
        return {
            "ONED_ROLE": self.side.value,
            "ONED_TERM": str(self.term),
            "ONED_SERVER_ID": str(self.server_id),
            "ONED_SERVER_NAME": self.server_name,
        }


class Resident(Protocol):
    """A hook that runs inside the daemon."""

    def check(self, arguments: Sequence[str]) -> None:
        """Reject arguments or an environment that can never work.

        Raises:
            ConfigError: says what is allowed.
        """
        ...

    async def run(self, arguments: Sequence[str], occasion: Occasion) -> None:
        """Run the hook for a new role.

        A leader's hook may run until it is cancelled, which means that the role has ended. It must
        then clean up within a second or two and raise ``CancelledError``.

        Raises:
            HookError: it failed. The runner retries while the role lasts.
        """
        ...

    async def close(self) -> None:
        """Clean up and close connections, within seconds.

        Called at shutdown, after the last run.
        """
        ...
