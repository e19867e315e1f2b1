"""Invitations that name no server, but admit a number of machines: one file each, beside the CA.

A machine takes one *seat* of an invitation, by its key. It may use that seat again until the
invitation expires, because an answer can be lost. A token's secret is derived from the CA's key and
the file's random name, so it is stored nowhere, and yet can be printed again.
"""

import fcntl
import hmac
import os
import secrets
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import urlsplit

import msgspec

from oned.base.errors import JoinError
from oned.fitness.clocks import is_future
from oned.net import pki
from oned.net.pki.files import PRIVATE, key_pem, write
from oned.raft.types import Configuration
from oned.server.enrolment.tokens import SECRET_BYTES, Token

FOLDER = "open-invitations"
VALID_SECONDS_MAX = 7 * 86400
REMEMBERED_SECONDS = 7 * 86400
"""How long the file of an ended invitation stays, so that a refusal can name its cause."""

_NEW_TOKEN = "'oned invite' on that server prints a new one"  # noqa: S105


class Applicant(msgspec.Struct, frozen=True):
    """A machine that asks for a seat.

    Attributes:
        name: the name that it wants in the zone.
        host: its address, for the other servers.
        key: SHA-256 of its public key; empty if it has none yet.
    """

    name: str
    host: str
    key: str = ""


class OpenInvitation(msgspec.Struct, frozen=True):
    """An invitation for ``seats`` machines. Times are in seconds since 1970.

    Attributes:
        name: random; the name of its file.
        secret: SHA-256 of the token's secret.
    """

    name: str
    secret: str
    created: int
    expires: int
    seats: int
    admitted: tuple[Applicant, ...] = ()
    is_revoked: bool = False

    def ending(self, now: float) -> str:
        """Return why the token no longer works for any machine, or ""."""
        if self.is_revoked:
            return "the token was revoked"
        if is_future(self.created, now):
            return "the token was made while the clock of that server was ahead"
        if now >= self.expires:
            return f"the token expired at {datetime.fromtimestamp(self.expires, UTC):%F %R} UTC"
        return ""

    @property
    def free_seats(self) -> int:
        return self.seats - len(self.admitted)


def refusal(
    invitation: OpenInvitation, applicant: Applicant, members: Configuration, now: float
) -> str:
    """Return why the invitation does not admit this machine, or "".

    A machine with both the name and the address of a member replaces that member's lost disk.
    """
    others = [each for each in invitation.admitted if each.key != applicant.key]
    if ending := invitation.ending(now):
        return f"{ending}: {_NEW_TOKEN}"
    if len(others) >= invitation.seats:
        names = ", ".join(each.name for each in others)
        return f"the token is used up: it has admitted {names}. {_NEW_TOKEN}"
    taken = {each.name: {each.host} for each in others}
    for member in members.members:
        places = (urlsplit(member.endpoint), urlsplit(f"//{member.peer_endpoint}"))
        taken[member.name] = {place.hostname or "" for place in places}
    for name, hosts in taken.items():
        if (name == applicant.name) != (applicant.host in hosts):
            what, option = (f"the name {name}", "--name")
            if name != applicant.name:
                what, option = (f"the address {applicant.host}", "--address")
            return (
                f"{what} is taken by the server {name} at {min(hosts)}. Give this machine another"
                f" with {option}. If that server is lost, first remove it with 'onezone server-del'"
            )
    return ""


class OpenInvitations:
    """The open invitations in a CA's directory. Methods that write raise ``OnedError``."""

    def __init__(self, authority_directory: Path) -> None:
        self._authority = authority_directory
        self._folder = authority_directory / FOLDER

    def create(self, seats: int, seconds: int, now: float) -> OpenInvitation:
        """Store and return a new invitation, and delete those that ended long ago."""
        name = secrets.token_hex(16)
        digest = self._token(name).digest
        invitation = OpenInvitation(name, digest, int(now), int(now) + seconds, seats)
        with self._locked():
            for former in self._all():
                if former.expires + REMEMBERED_SECONDS < now:
                    self._path(former).unlink()
            self._store(invitation)
        return invitation

    def token_of(self, invitation: OpenInvitation) -> Token:
        """Return the token to print for an invitation."""
        return self._token(invitation.name)

    def usable(self, now: float) -> list[OpenInvitation]:
        """Return the invitations of the present CA that would admit another machine."""
        return [
            each
            for each in self._all()
            if each.free_seats > 0
            and not each.ending(now)
            and self.token_of(each).digest == each.secret
        ]

    def find(self, secret: str) -> OpenInvitation | None:
        """Return the invitation whose secret has this SHA-256, even if it has ended."""
        return next(
            (each for each in self._all() if hmac.compare_digest(each.secret, secret)), None
        )

    def admit(self, secret: str, applicant: Applicant, members: Configuration, now: float) -> str:
        """Give a machine its seat and return "", or return the reason for refusing it."""
        with self._locked():
            if (invitation := self.find(secret)) is None:
                return f"the token is unknown: {_NEW_TOKEN}"
            if reason := refusal(invitation, applicant, members, now):
                return reason
            others = [each for each in invitation.admitted if each.key != applicant.key]
            self._store(msgspec.structs.replace(invitation, admitted=(*others, applicant)))
        return ""

    def revoke_all(self, now: float) -> int:
        """End all invitations, and return how many had not ended yet."""
        with self._locked():
            valid = [each for each in self._all() if not each.is_revoked and now < each.expires]
            for invitation in valid:
                self._store(msgspec.structs.replace(invitation, is_revoked=True))
        return len(valid)

    def _token(self, name: str) -> Token:
        """Derive the token of the invitation ``name`` from the CA's key."""
        authority = pki.load_authority(self._authority)
        secret = hmac.digest(key_pem(authority.key), f"join token {name}".encode(), "sha256")
        return Token(secret[:SECRET_BYTES], pki.fingerprint(authority.certificate))

    def _all(self) -> Iterator[OpenInvitation]:
        """Yield the stored invitations. A damaged file admits nobody, and is skipped."""
        for path in sorted(self._folder.glob("*.json")):
            try:
                yield msgspec.json.decode(path.read_bytes(), type=OpenInvitation)
            except OSError, msgspec.MsgspecError:
                continue

    def _store(self, invitation: OpenInvitation) -> None:
        write(self._path(invitation), msgspec.json.encode(invitation), PRIVATE)

    def _path(self, invitation: OpenInvitation) -> Path:
        return self._folder / f"{invitation.name}.json"

    @contextmanager
    def _locked(self) -> Iterator[None]:
        """Lock the folder, so that the CA's port cannot undo a command's revocation."""
        try:
            self._folder.mkdir(mode=0o700, exist_ok=True)
            descriptor = os.open(self._folder, os.O_RDONLY)
        except OSError as error:
            raise JoinError(f"{self._folder} cannot be written: {error.strerror}") from error
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX)
            yield
        finally:
            os.close(descriptor)
