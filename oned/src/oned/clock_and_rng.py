"""Where a server gets time and randomness from. The simulator passes its own."""

from __future__ import annotations

import os
import random
import time
from collections.abc import Callable
from dataclasses import dataclass
from uuid import UUID


def _token(size: int) -> str:
    """Like ``secrets.token_hex``, without its layers: every call takes one."""
    return os.urandom(size).hex()


@dataclass(frozen=True, slots=True)
class Sources:
    """Clocks and random numbers; by default those of the operating system.

    Attributes:
        now: seconds on a clock that never goes back.
        wall: seconds since the epoch.
        random: a number from 0 up to, but without, 1.
        token: so many random bytes as hexadecimal digits, which nobody can guess.
    """

    now: Callable[[], float] = time.monotonic
    wall: Callable[[], float] = time.time
    random: Callable[[], float] = random.random
    token: Callable[[int], str] = _token

    def uuid(self) -> str:
        """A random UUID."""
        return str(UUID(int=int.from_bytes(bytes.fromhex(self.token(16)), "little"), version=4))


SYSTEM = Sources()
