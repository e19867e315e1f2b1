"""Gives the web console access to the API, with the rights of the logged-in user.

Every read and change of the console goes through a ``Viewer``. A refused read or write raises
``Failure``.
"""

import asyncio
import xmlrpc.client
from collections.abc import Coroutine, Hashable
from contextlib import suppress
from dataclasses import replace
from typing import Any, cast

from lxml import etree

from oned.api.channels.http_access import Refusal
from oned.api.freshness import REMOVED, Tables
from oned.api.logins.tickets import Ticket
from oned.api.server import Internals
from oned.api.steps.request import Envelope
from oned.model.access import rules
from oned.model.access.callers import Caller
from oned.model.access.permissions import Right
from oned.model.accounts.denials import LOGIN_TABLES
from oned.model.audit import describing
from oned.model.calls.call import Call
from oned.model.calls.failures import Code, Failure, wrong_parameter
from oned.model.calls.registry import integer
from oned.model.calls.replies import FailedReply
from oned.model.common import sealing
from oned.model.common.lists import Stream
from oned.resources.accounts import receipts
from oned.resources.accounts.logouts import LOGOUTS
from oned.resources.networks.model import Network
from oned.resources.secgroups.model import SecurityGroup
from oned.resources.vms.methods import views
from oned.transactions.fair_scheduling import Work, pause
from oned.transactions.readers import Current
from oned.transactions.shares import Payer

CATCH_UP_SECONDS = 1.0

_PARSER = etree.XMLParser(huge_tree=True, resolve_entities=False)


class LoggedOut(Refusal):
    """The request has no valid ticket."""

    def __init__(self) -> None:
        super().__init__(401, "Your login has ended")


async def joined(stream: Stream) -> etree._Element:
    """Return the parsed XML of all parts of a stream. Other calls run between the parts."""
    parts = []
    for part in stream.parts():
        parts.append(part)
        await pause()
    return parse(f"<{stream.root}>{''.join(parts)}</{stream.root}>")


def parse(text: str) -> etree._Element:
    """Parse XML from the API, allowing huge documents and resolving no entities."""
    return etree.fromstring(text, _PARSER)


async def catch_up(api: Internals, seconds: float = CATCH_UP_SECONDS) -> bool:
    """Wait briefly until this server has every acknowledged write. Return whether it has."""
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            return await api.services.freshness.confirm() is Tables.CURRENT
    return False


class Viewer:
    """Calls API methods as the holder of a ticket.

    Attributes:
        last_answer: the full answer to the last successful ``write``, which returns only an ID.

    Raises:
        LoggedOut: the ticket is not valid. Every use checks it again.
    """

    def __init__(self, api: Internals, session: str, address: str) -> None:
        """Authenticate the ticket in ``session``, or raise ``LoggedOut`` if it is invalid."""
        if (ticket := Ticket.parse(session)) is None:
            raise LoggedOut
        self.api = api
        self.services = api.services
        self.ticket = ticket
        self.last_answer: object = None
        self._address = address
        self._checked: tuple[Hashable, Caller] | None = None
        self.uid, self.payer = self.caller.uid, Payer.of(self.caller)

    @property
    def caller(self) -> Caller:
        """The logged-in user, authenticated again whenever the login tables have changed.

        Raises:
            LoggedOut: the ticket is no longer valid.
            Refusal: this server was removed from its zone.
        """
        services = self.services
        database = self.services.database
        if database.is_removed:
            raise Refusal(503, REMOVED)
        if not services.tickets.is_current(self.ticket):
            raise LoggedOut
        versions = self.versions(*LOGIN_TABLES, LOGOUTS.name)
        if self._checked is None or self._checked[0] != versions:
            session = str(self.ticket)
            caller = services.authenticator.caller(session, reader=database.reader, version=0)
            if caller is None:
                raise LoggedOut
            self._checked = versions, caller
        return self._checked[1]

    def versions(self, *tables: str) -> tuple[int, ...]:
        """Return a value that changes whenever one of these tables does."""
        return tuple(map(self.services.database.table_version, tables))

    def rights(self) -> Hashable:
        """Return a value that changes whenever the user's rights may have changed.

        That is when the user's groups or the ACL rules change, or a Raft snapshot is installed.
        Raises ``LoggedOut`` if the login has ended.
        """
        return self.caller, self.versions(rules.TABLE)

    def every(self, seconds: float) -> int:
        """Return a counter that increases once every ``seconds``, to trigger periodic refreshes."""
        return int(self.services.sources.now() / seconds)

    def work(self) -> Work:
        """Create a ``Work``, through which a task's CPU time is charged to this user."""
        account = self.services.turns.account(self.uid)
        return Work(account, address=self._address, is_authenticated=True)

    async def charged[T](self, coroutine: Coroutine[Any, Any, T], work: Work | None = None) -> T:
        """Run a coroutine within the user's share of the CPU."""
        return await self.services.turns.run(work or self.work(), coroutine)

    def call(self, method: str = "console") -> Call:
        """Create the context for reading this server's tables and checking rights as this user."""
        return self.services.call(method, self.caller, Current(self.services))

    def note_refusal(self, name: str, oid: int, failure: Failure) -> None:
        """Audit the failure of the view or form ``name``, if it is an authorization failure.

        The API itself audits the calls that reach it.
        """
        if failure.code is Code.AUTHORIZATION:
            method = describing.action(f"{name.replace('-', '.')}.console", integer("id"))
            caller = replace(self.caller, address=self._address)
            self.services.audit.refusal(caller, method, [oid], failure)

    def read(self, name: str, *parameters: Any) -> Any:
        """Run the read-only API method ``name`` as this user, and return its handler's result.

        This reads the local database, and needs no leader. The result is not encoded: a list method
        returns a ``Listing`` or ``Stream``, and most others an XML string.

        Raises:
            Failure: the method refuses.
        """
        method = self.api.registry.get(name)
        assert not method.writes
        self.services.check_level(method)
        return method.handler(self.call(name), *method.bind(parameters))

    def document(self, name: str, *parameters: Any) -> etree._Element:
        """Run a read method as this user, and return its parsed XML. May raise ``Failure``."""
        return parse(self.read(name, *parameters))

    def vm(self, oid: int) -> etree._Element:
        """Return a VM's XML without firewall rules, scheduled actions and earlier history records.

        Those parts may have megabytes.
        """
        return parse(views.brief(self.call("one.vm.info"), oid))

    def network(self, oid: int) -> etree._Element:
        """Read a network without its leases."""
        call = self.call("one.vn.info")
        body = call.load_authorized(Network, oid, Right.USE, lock=False).body()
        return parse(sealing.shown(call, Network, body))

    async def has_password(self, password: str) -> bool:
        """Return True if ``password`` authenticates this user. It is a login attempt.

        Raises what ``Services.authenticate`` does, such as ``TooManyGuesses``.
        """
        session = f"{self.caller.uname}:{password}"
        return await self.services.authenticate(session, self._address, via="console") is not None

    def security_group(self, oid: int) -> etree._Element:
        """Read a security group without the states of its VMs, which take long to work out."""
        call = self.call("one.secgroup.info")
        return parse(call.load_authorized(SecurityGroup, oid, Right.USE, lock=False).body())

    async def streamed(self, name: str, *parameters: Any) -> etree._Element:
        """Run a read method that answers in parts, and return the joined, parsed XML.

        Other calls run between the parts.
        """
        return await joined(self.read(name, *parameters))

    async def write(
        self, name: str, *parameters: str | int | tuple[int, ...], key: str = "", parts: str = ""
    ) -> int:
        """Run a write method through the API's dispatcher, and return the ID that it answers.

        A follower forwards the call to the leader. Of the calls with the same non-empty ``key``,
        only one takes effect. ``parts`` needs a key, and is the argument of
        ``shown_parts.only_for``.

        Raises:
            Failure: as a client would see it, also if the outcome is unknown.
        """
        session = "/".join(filter(None, (str(self.ticket), key, parts)))
        body = xmlrpc.client.dumps((session, *parameters), name)
        work = self.work()
        answer = await self.charged(self.api.dispatcher.answer(Envelope(body.encode(), work)), work)
        assert isinstance(answer, bytes)
        try:
            is_done, result, code, *_ = cast("Any", xmlrpc.client.loads(answer)[0][0])
        except xmlrpc.client.Fault as fault:
            raise wrong_parameter(fault.faultString) from None
        if not is_done:
            assert isinstance(answer, FailedReply)
            text = result.removeprefix(f"[{name}] ")
            raise Failure(
                Code(code), text, kind=answer.kind, attribute=answer.attribute, reason=answer.reason
            )
        self.last_answer = result
        return receipts.first_id(result)
