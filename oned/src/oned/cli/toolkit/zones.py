"""Connects to another zone of the federation, and verifies that the intended zone answers."""

import json
import os
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

lazy from lxml.etree import _Element

from oned.base import textfiles
from oned.base.constants import AUTHORITIES_PATH
from oned.cli import authorities
from oned.cli.client import (
    ApiError,
    Client,
    ClientError,
    UnknownMethodError,
    UntrustedError,
    client_from_environment,
)
from oned.cli.failover import with_failover
from oned.cli.toolkit.resource import ZONE, CommandError, Resource
from oned.cli.toolkit.session import Session
from oned.model.calls.failures import FailureKind

ANSWER_SECONDS = 5.0
"""The timeout of calls whose answer the command can do without."""


class Listed(NamedTuple):
    """A zone's ID, name and API endpoint."""

    oid: int
    name: str
    endpoint: str

    @classmethod
    def of(cls, zone: _Element) -> Listed:
        """Read a ZONE element."""
        endpoint = zone.findtext("TEMPLATE/ENDPOINT") or ""
        return cls(int(zone.findtext("ID") or 0), zone.findtext("NAME") or "", endpoint)

    @property
    def has_endpoint(self) -> bool:
        return self.endpoint not in ("", "-")


def answering(session: Session) -> int | None:
    """Return the ID of the session's zone, or None if it is a standalone zone with the ID 0.

    None is also returned if the server lacks ``one.system.config``. Unlike ``Session.zone_id``,
    this needs no special rights.
    """
    try:
        settings = session.document("one.system.config")
    except UnknownMethodError:
        return None
    oid = int(settings.findtext("FEDERATION/ZONE_ID") or 0)
    is_alone = settings.findtext("FEDERATION/MODE", "STANDALONE").upper() == "STANDALONE"
    return None if is_alone and not oid else oid


def find(session: Session, text: str) -> Listed:
    """Look up the zone with this ID or name.

    If the current zone is down, fall back on the list that ``remember`` has saved.

    Raises:
        CommandError: no zone has that name, or the zone has no endpoint.
        ClientError: the lookup fails, as it does for an unknown ID.
    """
    known = _remembered(session.client.endpoint)
    known = [
        saved for saved in known if text == (str(saved.oid) if text.isdecimal() else saved.name)
    ]
    asked = session.within(ANSWER_SECONDS) if known else session
    try:
        zone = Listed.of(asked.document("one.zone.info", asked.identify(ZONE, text)))
    except ClientError as error:
        if not known or (isinstance(error, ApiError) and error.kind is not FailureKind.TRANSIENT):
            raise
        zone = known[0]
    if not zone.has_endpoint:
        raise CommandError(f"Zone {zone.name} has no ENDPOINT.")
    return zone


def client_at(client: Client, endpoint: str) -> Client:
    """Return a client for the same user in another zone, which has CAs of its own.

    Raises:
        ClientError: those CAs cannot be read.
    """
    if endpoint == client.endpoint:
        return client
    other = client_from_environment(os.environ, endpoint, client.session)
    return with_failover(replace(other, origin=client))


def distrust(client: Client) -> UntrustedError | None:
    """Return the error if no CA of ``client`` has issued its endpoint's certificate, else None."""
    if not client.endpoint.startswith("https:"):
        return None
    quick = client.at(client.endpoint, timeout_seconds=ANSWER_SECONDS)
    try:
        with quick.answer("GET", AUTHORITIES_PATH, None, {}) as response:
            response.close()
    except UntrustedError as error:
        return error
    except ClientError:
        pass  # It may be down.
    return None


def borrows_authorities(session: Session, zone: Listed) -> bool:
    """Return True if ``zone`` is the session's own, and its ENDPOINT needs the session's saved CAs.

    That happens if ``onezone connect`` was given another name of the zone.
    """
    if not authorities.saved(os.environ, session.client.endpoint):
        return False
    if authorities.saved(os.environ, zone.endpoint):
        return False
    try:
        is_own = (answering(session.within(ANSWER_SECONDS)) or 0) == zone.oid
    except ClientError:
        return False
    return is_own and bool(distrust(client_at(session.client, zone.endpoint)))


def enter(session: Session, zone: Listed) -> Session:
    """Return a session of the same user with ``zone``, even if that zone does not answer.

    Raises:
        CommandError: another zone answers there, as happens with an ENDPOINT on localhost. A
            standalone zone with the ID 0 is not detected.
    """
    client = client_from_environment(os.environ, zone.endpoint, session.client.session)
    client = with_failover(client)
    if borrows_authorities(session, zone):
        client = replace(client, context=session.client.context)
    there = Session(lambda: client, verbose=session.verbose)
    reached = None
    with suppress(ClientError):  # Commands that show a zone's trouble must still reach it.
        reached = answering(there.within(ANSWER_SECONDS))
    if reached not in (None, zone.oid):
        raise CommandError(
            f"The ENDPOINT of zone {zone.oid}, {zone.endpoint}, belongs to zone {reached}. Correct"
            f" it with 'onezone update {zone.oid}'."
        )
    return there


def identify_in(session: Session, zone_text: str, resource: Resource, text: str) -> int:
    """Return the ID of the object ``text`` (an ID or name) in the zone ``zone_text``.

    A name is looked up by calling that zone, since no other has its local objects.
    """
    if text.isdecimal():
        return session.identify(resource, text)
    if (oid := session.identify(ZONE, zone_text)) == (answering(session) or 0):
        return session.identify(resource, text)
    try:
        return enter(session, find(session, str(oid))).identify(resource, text)
    except (ClientError, CommandError) as error:
        raise CommandError(
            f"Zone {oid} was asked for the {resource.word} named {text}, which you can also give by"
            f" its ID there: {error}"
        ) from None


def directory() -> Path:
    """Return ``~/.one``, which holds one_endpoint, one_zones and the saved CAs."""
    return Path(os.environ.get("HOME", "/")) / ".one"


def saved_endpoint() -> str:
    """Return the URL in ``~/.one/one_endpoint``, or "" if there is none."""
    try:
        return textfiles.first_line(textfiles.read_text(directory() / "one_endpoint"))
    except OSError:
        return ""


def save_endpoint(endpoint: str) -> Path:
    """Write ``~/.one/one_endpoint``, which OpenNebula's own CLI reads too, and return its path."""
    return _save(directory() / "one_endpoint", f"{endpoint}\n")


def save_authorities(endpoint: str, pem: str) -> Path | None:
    """Make ``pem`` the only CAs that verify ``endpoint``, and return their file.

    An empty ``pem`` deletes the file instead, so that the system's CAs count.
    """
    if not (name := authorities.saved_name(endpoint)):
        return None
    if pem:
        return _save(directory() / name, pem)
    (directory() / name).unlink(missing_ok=True)
    return None


def _save(path: Path, text: str) -> Path:
    """Replace a file below ``~/.one`` atomically and return its path, or raise ``CommandError``."""
    target = Path(os.path.realpath(path))
    temporary = target.with_name(f".{target.name}.{os.getpid()}")
    try:
        directory().mkdir(mode=0o700, exist_ok=True)
        path.parent.mkdir(parents=True, exist_ok=True)
        temporary.write_text(text, encoding="utf-8")
        temporary.replace(target)
    except OSError as error:
        with suppress(OSError):
            temporary.unlink()
        raise CommandError(f"{path} cannot be written: {error.strerror}") from None
    return path


def remember(session: Session) -> bool:
    """Save all zones' endpoints in ``~/.one/one_zones``, and return True if that succeeds.

    They let the user switch away from a zone that has gone down.
    """
    with suppress(ClientError, OSError):
        zones = [
            Listed.of(zone) for zone in session.within(ANSWER_SECONDS).pool(ZONE).iterfind("ZONE")
        ]
        (directory() / "one_zones").write_text(json.dumps(zones), encoding="utf-8")
        return True
    return False


def _remembered(current: str) -> list[Listed]:
    """Return the zones that are saved in ``~/.one/one_zones``.

    The list is empty if the file is unreadable, or if no saved zone has the endpoint ``current``.
    """
    try:
        stored = json.loads((directory() / "one_zones").read_bytes())
        zones = [Listed(int(oid), str(name), str(endpoint)) for oid, name, endpoint in stored]
    except OSError, ValueError, TypeError:
        return []
    return zones if any(it.endpoint == current for it in zones) else []
