"""Stands in for ``oned.federation.port``: the same messages, over simulated connections."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Any

import aiohttp
import msgspec

from oned.api.dispatcher import Dispatcher
from oned.base.errors import ProposalError
from oned.federation import Federation, joins
from oned.federation.port.client import CONNECT_SECONDS
from oned.model.activation import Phase
from oned.model.calls.effects import JoinFederation
from oned.model.calls.failures import Failure, action_error
from oned.model.federation import membership
from oned.model.federation.joining import Answer, Inquiry, Overview, Question, Referral, Token
from oned.model.federation.membership import MemberZone
from oned.model.federation.messages import Admission, LinkError, Reply, Request, Untrusted
from oned.model.federation.successions import Successions
from oned.resources.federation import certificates, settings
from proof.sim.machine import Machine
from proof.sim.network import Socket
from proof.sim.transport import LAST, MORE

LATE_SECONDS = 7.0
"""The longest delay of a message: beyond the time for which a slave awaits a forwarded call."""


@dataclass(slots=True)
class Route:
    """The way between the zones.

    Attributes:
        ports: of the servers that lead, or still believe so, by name.
        loss: the probability that a request or reply is lost, with its connection.
        lateness: the probability that one is late.
        on_trust: is told of each certificate that a server accepts.
    """

    ports: dict[str, Port] = field(default_factory=dict)
    loss: float = 0.0
    lateness: float = 0.0
    on_trust: Callable[[Machine, str], None] = lambda _server, _certificate: None


class Port:
    """One server's end of the calls between zones."""

    def __init__(self, machine: Machine, dispatcher: Dispatcher, route: Route) -> None:
        self._machine, self._changes, self._route = machine, dispatcher.changes, route
        self._chance = machine.world.chance("link")
        self.federation = Federation(self._changes, partial(_Link, self), settings.addresses)
        self._changes.effects.join = self._join

    @property
    def certificate(self) -> str:
        """The one that it shows; empty if it does not listen."""
        services = self._changes.services
        own = services.membership
        listens = own.epoch and not own.is_replaced and services.phase is Phase.ACTIVE
        return own.credentials.certificate if listens and own.credentials else ""

    async def call(self, zone: MemberZone, request: Request) -> Reply:
        own = self._changes.services.membership.credentials
        assert own is not None
        sent = _decode(msgspec.msgpack.encode(request), Request)
        body = await self._exchange(
            zone.addresses.split(),
            lambda far: far._handle(own.certificate, sent),
            certificates.fingerprint(zone.certificate),
        )
        reply: Reply = _decode(body, Reply)
        return reply

    async def introduce(self, zone: MemberZone, known: Successions) -> list[Successions]:
        answers = []
        for address in zone.addresses.split():
            if address.partition(":")[0] in self._route.ports:
                with suppress(LinkError):
                    body = await self._exchange([address], lambda far: far._introduce(known))
                    answers.append(_decode(body, Successions))
        return answers

    async def _introduce(self, heard: Successions) -> Successions:
        try:
            return await self.federation.introduce(heard)
        except (Failure, ProposalError) as error:
            raise LinkError(str(error), may_have_run=False) from None

    async def _handle(self, certificate: str, request: Request) -> Reply:
        for zone in membership.members(self._changes.services.database.reader):
            if zone.certificate == certificate:
                self._route.on_trust(self._machine, certificate)
                return await self.federation.handle(zone.zone_id, request)
        raise Untrusted("this zone is not a member")

    async def _join(self, effect: JoinFederation) -> int:
        try:
            return await joins.join(self._changes, effect, self._ask)
        except LinkError as error:
            raise action_error(str(error)) from None

    async def _ask(self, token: Token, question: Question) -> Answer:
        body = await self._exchange(
            token.addresses, lambda far: far._admit(question), token.fingerprint
        )
        kind = Overview | Referral if isinstance(question, Inquiry) else Admission
        answer: Answer = _decode(body, kind)
        return answer

    async def _admit(self, question: Question) -> Answer:
        try:
            return await joins.answer(self._changes, question)
        except (Failure, ProposalError) as error:
            raise LinkError(str(error), may_have_run=False) from None

    async def _exchange(
        self,
        addresses: Sequence[str],
        ask: Callable[[Port], Awaitable[object]],
        fingerprint: str = "",
    ) -> bytes:
        """Have ``ask`` run in a server at one of the addresses, which has this certificate."""
        ports = self._route.ports

        async def serve(far: Machine, socket: Socket) -> None:
            port = ports.get(far.name)
            if (await socket.receive()).type is aiohttp.WSMsgType.BINARY and await self._arrives():
                answer = await _answer(port, ask, fingerprint)
                if await self._arrives():
                    return await socket.send_bytes(answer)
            return await socket.close()

        shown = {it: _fingerprint(ports.get(it.partition(":")[0])) for it in addresses}
        listening = [it for it in addresses if shown[it]]
        wanted = [it for it in listening if shown[it] == fingerprint]
        try:
            address = self._chance.choice(wanted or listening or addresses)
            socket = await self._machine.open(address, serve, CONNECT_SECONDS)
        except OSError as error:
            raise LinkError(str(error), may_have_run=False) from None
        try:
            await socket.send_bytes(MORE)
            message = await socket.receive()
        finally:
            await socket.close()
        if message.type is not aiohttp.WSMsgType.BINARY:
            raise LinkError("the connection was lost", may_have_run=True)
        if message.data[:1] == LAST:
            reason, may_have_run, is_untrusted = _decode(message.data[1:], tuple[str, bool, bool])
            raise (
                Untrusted(reason) if is_untrusted else LinkError(reason, may_have_run=may_have_run)
            )
        return bytes(message.data[1:])

    async def _arrives(self) -> bool:
        if self._chance.random() < self._route.lateness:
            await asyncio.sleep(LATE_SECONDS * self._chance.random() ** 3)
        return self._chance.random() >= self._route.loss


@dataclass(frozen=True, slots=True)
class _Link:
    port: Port
    zone: MemberZone

    async def call(self, request: Request) -> Reply:
        return await self.port.call(self.zone, request)

    async def introduce(self, known: Successions) -> list[Successions]:
        return await self.port.introduce(self.zone, known)


def _fingerprint(port: Port | None) -> str:
    return certificates.fingerprint(port.certificate) if port and port.certificate else ""


async def _answer(
    port: Port | None, ask: Callable[[Port], Awaitable[object]], fingerprint: str
) -> bytes:
    if port is None or not port.certificate:
        return LAST + msgspec.msgpack.encode(("no leader listens there", False, False))
    if fingerprint not in ("", _fingerprint(port)):
        return LAST + msgspec.msgpack.encode(("it has a foreign certificate", False, True))
    try:
        return MORE + msgspec.msgpack.encode(await ask(port))
    except LinkError as error:
        return LAST + msgspec.msgpack.encode(
            (str(error), error.may_have_run, isinstance(error, Untrusted))
        )


def _decode(body: bytes, kind: Any) -> Any:
    return msgspec.msgpack.decode(body, type=kind)
