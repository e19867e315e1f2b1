"""Invitations to join the zone: one file per server, beside the CA's key.

An invitation is bound to the first key that presents its secret. That key may use it again until it
expires, because an answer can be lost.
"""

import hmac
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import msgspec

from oned.base.errors import JoinError, PeerError
from oned.fitness.clocks import is_future
from oned.net.pki.files import PRIVATE, write

VALID_SECONDS = 3600
FOLDER = "invitations"


class Invitation(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The invitation of one server.

    Attributes:
        server: its name in the zone.
        hosts: the names and addresses for its certificate.
        secret: SHA-256 of the token's secret.
        expires: seconds since 1970.
        key: SHA-256 of the public key that it was used with; empty until then.
    """

    server: str
    hosts: tuple[str, ...]
    secret: str
    expires: int
    key: str = ""


class Invitations:
    """The invitations in a CA's directory."""

    def __init__(self, authority_directory: Path) -> None:
        self._folder = authority_directory / FOLDER

    def add(self, invitation: Invitation) -> None:
        """Store an invitation, replacing the server's previous one.

        Raises:
            JoinError: it cannot be written.
        """
        try:
            self._folder.mkdir(mode=0o700, exist_ok=True)
            write(self._place(invitation.server), msgspec.json.encode(invitation), PRIVATE)
        except (OSError, PeerError) as error:
            raise JoinError(f"an invitation cannot be written: {error}") from error

    def redeem(self, secret: str, key: str, now: float) -> Invitation | None:
        """Bind the invitation with this secret to this key, store it, and return it.

        Return None if there is no valid one, or it is bound to another key.

        Args:
            secret: SHA-256 of the secret.
            key: SHA-256 of the machine's public key.
            now: seconds since 1970.
        """
        for invitation in self._valid(now):
            if hmac.compare_digest(invitation.secret, secret):
                if invitation.key and not hmac.compare_digest(invitation.key, key):
                    return None
                used = msgspec.structs.replace(invitation, key=key)
                self.add(used)
                return used
        return None

    def has(self, secret: str, now: float) -> bool:
        """Return True if a valid invitation has the secret with this SHA-256."""
        return any(hmac.compare_digest(each.secret, secret) for each in self._valid(now))

    def revoke_all(self, now: float) -> int:
        """Delete all invitations, and return how many were valid."""
        valid = list(self._valid(now))
        for invitation in valid:
            self._place(invitation.server).unlink(missing_ok=True)
        return len(valid)

    def _valid(self, now: float) -> Iterator[Invitation]:
        """Yield the valid invitations, and delete those that have expired or date from the
        future.
        """
        for path in sorted(self._folder.glob("*.json")):
            try:
                invitation = msgspec.json.decode(path.read_bytes(), type=Invitation)
            except OSError, msgspec.MsgspecError:
                continue
            if invitation.expires > now and not is_future(invitation.expires - VALID_SECONDS, now):
                yield invitation
            else:
                with suppress(OSError):
                    path.unlink()

    def _place(self, server: str) -> Path:
        """Return the path of a server's invitation."""
        return self._folder / f"{server}.json"
