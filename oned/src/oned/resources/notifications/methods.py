"""Implements the methods that set, list, test and remove receivers."""

from typing import TypedDict, cast

from msgspec.structs import replace

from oned.agent.protocol import Query
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, unauthorized
from oned.model.calls.registry import Parameter, Registry, Type, integer, string
from oned.model.common import sealing
from oned.model.pools import xml
from oned.model.tables.levels import Level
from oned.model.tables.orders import SSH, Target
from oned.resources.notifications import incidents, ledgers, receivers
from oned.resources.notifications.incidents import Incident
from oned.resources.notifications.ledgers import Ledger
from oned.resources.notifications.receivers import Receiver

TEST_QUERY = "test-receiver"
"""The query with which a decision has this server send a test. Only an active zone may."""

_RIGHTS = ("group oneadmin",)
_SOURCE_LENGTH = 100
_NAME = Parameter("name", Type.STRING, form=receivers.NAME)


class Test(TypedDict):
    query: str
    url: str
    is_heartbeat: bool


def register(registry: Registry) -> None:
    with registry.since(Level.SAFE_DEFAULTS):
        registry.read(
            "one.zone.receivers",
            _list,
            integer("id"),
            rights=_RIGHTS,
            summary="The receivers of notifications, without their URLs (not in OpenNebula)",
        )
        registry.write(
            "one.zone.setreceiver",
            _set,
            *(integer("id"), _NAME, string("url", secret=True, most=receivers.URL_LENGTH)),
            Parameter("heartbeat", Type.BOOLEAN, default=False),
            Parameter("source", Type.STRING, default="", most=_SOURCE_LENGTH),
            when_disabled=True,
            rights=_RIGHTS,
            summary="Send a test to a URL, and store it as a receiver if that works. With a source,"
            " which names the declaration that manages it, the test follows later"
            " (not in OpenNebula)",
        )
        registry.write(
            "one.zone.testreceiver",
            _test,
            *(integer("id"), _NAME),
            when_disabled=True,
            rights=_RIGHTS,
            summary="Send a test to a receiver (not in OpenNebula)",
        )
        registry.write(
            "one.zone.delreceiver",
            _remove,
            *(integer("id"), _NAME),
            when_disabled=True,
            rights=_RIGHTS,
            summary="Remove a receiver (not in OpenNebula)",
        )


def _authorize(call: Call, oid: int) -> None:
    """Raise ``Failure`` unless ``oid`` is this zone, and the caller is an administrator.

    An ACL rule is not enough, since a receiver makes the servers connect to any address.
    """
    if not call.caller.is_admin:
        raise unauthorized(call.caller.uid, "Only the group oneadmin may manage notifications")
    if oid != call.zone_id:
        raise action_error(
            f"A zone's receivers are managed through its own endpoints. This is zone {call.zone_id}"
        )


def _list(call: Call, oid: int) -> str:
    """Return the receivers as XML. LAST_SENT is 0 before the first message, and for heartbeats."""
    _authorize(call, oid)
    records = []
    for receiver in sorted(receivers.ROWS.values(call.reader), key=lambda each: each.name):
        ledger = ledgers.ROWS.get(call.reader, receiver.name) or Ledger()
        fields = {
            "name": receiver.name,
            "scheme": receiver.scheme,
            "heartbeat": int(receiver.is_heartbeat),
            "source": receiver.source,
            "last_sent": max(ledger.senders.values(), default=0) // 1000,
            "error": ledger.error,
        }
        records.append(xml.record("RECEIVER", fields))
    return xml.record("RECEIVER_POOL", {}, "".join(records))


def _set(  # noqa: PLR0917 - those of the method
    call: Call, oid: int, name: str, url: str, heartbeat: bool = False, source: str = ""
) -> int:
    """Store a receiver in place of any with this name, and return the zone's ID.

    One whose URL stays the same keeps its ledger.

    Raises:
        Failure: the name or the URL is invalid, the test fails, or the leader lacks ``one_key``.
    """
    _authorize(call, oid)
    _check_name(name)
    url = url.strip()
    scheme = _read_scheme(url, is_heartbeat=heartbeat)
    old = receivers.ROWS.get(call.reader, name)
    if old is None and len(receivers.ROWS.keys(call.reader)) >= receivers.MOST:
        raise action_error(f"A zone has {receivers.MOST} receivers at most. Remove one first")
    if old and old.source and not source:
        call.warn(_managed(name))
    cipher = sealing.zones_key(call)
    if not source and (error := _send_test(call, url, is_heartbeat=heartbeat)):
        raise action_error(
            f"Nothing was changed, because the test failed: {error}", attribute="url"
        )
    with Draft(call) as draft:
        sealing.pin_key(draft)
        if old and (cipher.open(old.sealed_url), old.is_heartbeat) == (url, heartbeat):
            receivers.ROWS.put(draft, name, replace(old, source=source))
        else:
            receiver = Receiver(
                name=name,
                id=cipher.sign(f"receiver {name} {call.now} {old.id if old else ''}")[:16],
                scheme=scheme,
                sealed_url=cipher.seal(url),
                is_heartbeat=heartbeat,
                source=source,
            )
            tests = [Incident(incidents.TEST, "", call.now)] if source and not heartbeat else []
            receivers.ROWS.put(draft, name, receiver)
            ledgers.ROWS.put(draft, name, Ledger().with_incidents(tests))
    return oid


def _test(call: Call, oid: int, name: str) -> int:
    """Send a test to a stored receiver, and return the zone's ID. Raise ``Failure`` if it fails."""
    _authorize(call, oid)
    receiver = _load(call, name)
    if (url := sealing.zones_key(call).open(receiver.sealed_url)) is None:
        raise action_error(f"The URL of {name} was encrypted with a lost one_key. Add it again")
    if error := _send_test(call, url, is_heartbeat=receiver.is_heartbeat):
        raise action_error(f"The test of {name} failed: {error}")
    return oid


def _remove(call: Call, oid: int, name: str) -> int:
    """Remove a receiver and its ledger, and return the zone's ID."""
    _authorize(call, oid)
    if _load(call, name).source:
        call.warn(_managed(name))
    with Draft(call) as draft:
        receivers.ROWS.put(draft, name, None)
        ledgers.ROWS.put(draft, name, None)
    return oid


def _managed(name: str) -> str:
    return f"The operator restores {name} for as long as the Secret of spec.notifications has it."


def _load(call: Call, name: str) -> Receiver:
    """Return the receiver with this name, or raise ``Failure``."""
    _check_name(name)
    if (receiver := receivers.ROWS.get(call.reader, name)) is None:
        raise action_error(f"No receiver is called {name}: see 'onezone notify list'")
    return receiver


def _check_name(name: str) -> None:
    """Raise ``Failure`` for an invalid name. It is not quoted, since it may be a misplaced URL."""
    if not receivers.NAME.fullmatch(name):
        raise action_error(
            "A receiver's name has up to 40 lower-case letters, digits, dots, dashes and"
            " underscores, and begins with a letter or digit",
            attribute="name",
        )


def _read_scheme(url: str, *, is_heartbeat: bool) -> str:
    """Return a URL's scheme, or raise ``Failure`` if it cannot be a receiver's."""
    if not (match := receivers.URL.fullmatch(url)):
        raise action_error(
            "Give one URL, such as https://example.org/hook or"
            " mailtos://user:password@example.org?to=ops@example.org. Percent-encode spaces, angle"
            " brackets and characters outside ASCII",
            attribute="url",
        )
    scheme = match["scheme"].lower()
    if is_heartbeat and scheme not in receivers.HEARTBEAT_SCHEMES:
        raise action_error("A heartbeat's URL begins with http:// or https://", attribute="url")
    return scheme


def _send_test(call: Call, url: str, *, is_heartbeat: bool) -> str:
    """Have this server send a test, and return why it failed, or else ""."""
    query = cast("Query", Test(query=TEST_QUERY, url=url, is_heartbeat=is_heartbeat))
    result = call.reader.ask(Target(SSH, ""), query)
    return "" if result["outcome"] == "done" else result.get("message", "no answer")
