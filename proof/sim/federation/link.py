"""Stands in for ``oned.federation.port``: the same messages, over simulated connections."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any

import aiohttp
import msgspec

from oned.api.dispatcher import Dispatcher
from oned.errors import ProposalError
from oned.federation import Federation, joins
from oned.federation.port.client import CONNECT_SECONDS
from oned.model.calls.effects import JoinFederation
from oned.model.calls.failures import Failure, action_error
from oned.model.federation import membership
from oned.model.federation.joining import Answer, Inquiry, Overview, Question, Referral, Token
from oned.model.federation.membership import MemberZone
from oned.model.federation.messages import Admission, LinkError, Reply, Request, Untrusted
from oned.model.federation.successions import Successions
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
    """

    ports: dict[str, Port]
    loss: float = 0.0
    lateness: float = 0.0


class Port:
    """One server's end of the calls between zones."""

    def __init__(self, machine: Machine, dispatcher: Dispatcher, route: Route) -> None:
        self._machine, self._changes, self._route = machine, dispatcher.changes, route
        self._chance = machine.world.chance("link")
        self.federation = Federation(self._changes, partial(_Link, self))
        self._changes.effects.join = self._join

    async def call(self, zone: MemberZone, request: Request) -> Reply:
        own = self._changes.services.membership.credentials
        assert own is not None
        sent = _decode(msgspec.msgpack.encode(request), Request)
        body = await self._exchange(
            zone.addresses.split(), lambda far: far._handle(own.certificate, zone.certificate, sent)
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

    async def _handle(self, certificate: str, expected: str, request: Request) -> Reply:
        own = self._changes.services.membership
        if own.is_replaced:
            raise LinkError("no leader listens there", may_have_run=False)
        if own.credentials is None or own.credentials.certificate != expected:
            raise Untrusted("it has a foreign certificate")
        for zone in membership.members(self._changes.services.database.reader):
            if zone.certificate == certificate:
                return await self.federation.handle(zone.zone_id, request)
        raise Untrusted("this zone is not a member")

    async def _join(self, effect: JoinFederation) -> int:
        try:
            return await joins.join(self._changes, effect, self._ask)
        except LinkError as error:
            raise action_error(str(error)) from None

    async def _ask(self, token: Token, question: Question) -> Answer:
        body = await self._exchange(token.addresses, lambda far: far._admit(question))
        kind = Overview | Referral if isinstance(question, Inquiry) else Admission
        answer: Answer = _decode(body, kind)
        return answer

    async def _admit(self, question: Question) -> Answer:
        try:
            return await joins.answer(self._changes, question)
        except (Failure, ProposalError) as error:
            raise LinkError(str(error), may_have_run=False) from None

    async def _exchange(
        self, addresses: Sequence[str], ask: Callable[[Port], Awaitable[object]]
    ) -> bytes:
        """Have ``ask`` run in a server that listens at one of the addresses."""
        ports = self._route.ports

        async def serve(far: Machine, socket: Socket) -> None:
            port = ports.get(far.name)
            if (await socket.receive()).type is aiohttp.WSMsgType.BINARY and await self._arrives():
                answer = await _answer(port, ask)
                if await self._arrives():
                    return await socket.send_bytes(answer)
            return await socket.close()

        listening = [it for it in addresses if it.partition(":")[0] in ports]
        try:
            address = self._chance.choice(listening or addresses)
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


async def _answer(port: Port | None, ask: Callable[[Port], Awaitable[object]]) -> bytes:
    if port is None:
        return LAST + msgspec.msgpack.encode(("no leader listens there", False, False))
    try:
        return MORE + msgspec.msgpack.encode(await ask(port))
    except LinkError as error:
        return LAST + msgspec.msgpack.encode(
            (str(error), error.may_have_run, isinstance(error, Untrusted))
        )


def _decode(body: bytes, kind: Any) -> Any:
    return msgspec.msgpack.decode(body, type=kind)
