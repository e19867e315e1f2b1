"""Rights, the nine permission bits of an object, and locks."""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import IntFlag
from functools import lru_cache


class Right(IntFlag):
    """What a call wants to do to an object; OpenNebula's bits."""

    USE = 1
    MANAGE = 2
    ADMIN = 4
    CREATE = 8


_BITS = tuple(f"{who}_{right}" for who in ("OWNER", "GROUP", "OTHER") for right in ("U", "M", "A"))
"""Element names of PERMISSIONS in order, from the highest bit of the mode to the lowest."""

_RIGHT_BIT = {Right.USE: 0o4, Right.MANAGE: 0o2, Right.ADMIN: 0o1}

KEEP = -1
"""In a chmod: leave this bit as it is."""


@dataclass(frozen=True, slots=True)
class Permissions:
    """Nine bits as a file mode: owner, group, other by use, manage, admin."""

    mode: int

    @classmethod
    def from_umask(cls, umask: int, *, privileged: bool, other_enabled: bool = True) -> Permissions:
        """Return the permissions of a new object.

        Args:
            umask: the creator's, octal.
            privileged: the creator is oneadmin or in its group, and may give ADMIN away.
            other_enabled: ENABLE_OTHER_PERMISSIONS of oned.conf.
        """
        base = 0o777 if privileged else 0o666 if other_enabled else 0o660
        return cls(base & ~umask & 0o777)

    @classmethod
    def from_fields(cls, fields: dict[str, str]) -> Permissions:
        """Build permissions from the texts in a PERMISSIONS element, given by tag."""
        mode = 0
        for name in _BITS:
            mode = mode << 1 | (fields.get(name) == "1")
        return cls(mode)

    def changed(self, bits: Sequence[int]) -> Permissions:
        """Return new permissions with a chmod applied.

        ``bits`` has nine numbers: use, manage and admin for the owner, the group and others. Each
        is 1 to set the bit, 0 to clear it, or -1 to keep it.

        Raises:
            ValueError: any other number. The message is OpenNebula's.
        """
        mode = self.mode
        for position, bit in enumerate(bits):
            mask = 0o400 >> position
            if bit == 1:
                mode |= mask
            elif bit == 0:
                mode &= ~mask
            elif bit != KEEP:
                raise ValueError("New permission values must be -1, 0 or 1")
        return Permissions(mode)

    def owner(self, right: Right) -> bool:
        """Return True if the owner's bits grant ``right``."""
        return bool(self.mode & _RIGHT_BIT.get(right, 0) << 6)

    def group(self, right: Right) -> bool:
        """Return True if the group's bits grant ``right``."""
        return bool(self.mode & _RIGHT_BIT.get(right, 0) << 3)

    def other(self, right: Right) -> bool:
        """Return True if the bits for all other users grant ``right``."""
        return bool(self.mode & _RIGHT_BIT.get(right, 0))

    def to_xml(self) -> str:
        return _permissions_xml(self.mode)


@lru_cache(maxsize=512)
def _permissions_xml(mode: int) -> str:
    inner = "".join(
        f"<{name}>{mode >> (8 - position) & 1}</{name}>" for position, name in enumerate(_BITS)
    )
    return f"<PERMISSIONS>{inner}</PERMISSIONS>"


OWNER_MANAGES = Permissions(0o600)
"""For users and zones: the owner has USE and MANAGE. All other rights come from ACL rules."""

MEMBERS_USE = Permissions(0o640)
"""Of groups: their members may see them."""

_LOCK_RIGHTS = {
    1: Right.USE | Right.MANAGE | Right.ADMIN,
    2: Right.MANAGE | Right.ADMIN,
    3: Right.ADMIN,
}

LOCK_LEVELS = {1: 1, 2: 2, 3: 3, 4: 1}
"""Levels a call may ask for, and what they are stored as: 4 (all) is 1 (use)."""

BY_RESTORE = -2
"""The REQ_ID of a lock that a restore of the zone has set."""


@dataclass(frozen=True, slots=True)
class Lock:
    """A lock that a user has set on an object.

    Attributes:
        level: 1 blocks use, manage and admin, 2 manage and admin, 3 admin.
        owner: the ID of that user.
        time: seconds since the epoch.
        request: id of the call, -1 when it is not known.
    """

    level: int
    owner: int
    time: int
    request: int = -1

    def blocks(self, right: Right) -> bool:
        """Return True if this lock's level forbids operations that need ``right``."""
        return bool(_LOCK_RIGHTS[self.level] & right)

    def to_xml(self) -> str:
        return (
            f"<LOCK><LOCKED>{self.level}</LOCKED><OWNER>{self.owner}</OWNER>"
            f"<TIME>{self.time}</TIME><REQ_ID>{self.request}</REQ_ID></LOCK>"
        )

    @classmethod
    def from_fields(cls, fields: dict[str, str]) -> Lock:
        """Build a lock from the texts in a LOCK element, given by tag."""
        return cls(
            int(fields["LOCKED"]),
            int(fields["OWNER"]),
            int(fields["TIME"]),
            int(fields.get("REQ_ID") or -1),
        )
