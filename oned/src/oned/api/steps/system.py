"""XML-RPC's own methods: introspection and ``system.multicall``."""

from collections.abc import Awaitable, Callable
from contextlib import closing
from dataclasses import dataclass

from msgspec.structs import replace

from oned.api import xmlrpc
from oned.api.long_answers import Send
from oned.api.steps.request import Envelope, Response, SystemRequest
from oned.model.calls.registry import MULTICALL, Registry
from oned.model.calls.values import Fault, FaultCode
from oned.transactions.fair_scheduling import Turns, pause

_STOPPING = "This server is stopping, so the call did not run. Send it again"
_RECURSIVE = f"Recursive {MULTICALL} is forbidden"


@dataclass(slots=True)
class SystemMethods:
    """Executes the ``system.*`` methods.

    Attributes:
        dispatch: answers one call of a multicall.
        is_stopping: if set, multicalls start no more calls.
    """

    registry: Registry
    turns: Turns
    dispatch: Callable[[Envelope], Awaitable[Response]]
    is_stopping: bool = False

    def execute(self, request: SystemRequest) -> Response:
        """Answer an introspection call, or return a multicall that runs while it is streamed.

        Raises ``Fault`` if an introspection call is invalid.
        """
        if request.name == MULTICALL:
            return _Multicall(self, request)
        return xmlrpc.write_answer(self.registry.introspect(request.name, request.parameters))


@dataclass(frozen=True, slots=True)
class _Multicall:
    """The streamed response to several calls, which are not a transaction.

    Each runs as if it had come alone, once the previous result has been sent. So a request holds
    one result at a time, and a client that disconnects ends the series.
    """

    system: SystemMethods
    request: SystemRequest

    async def write(self, send: Send) -> None:
        """Run the calls in order, authenticating each separately, and stream their results."""
        work = self.request.envelope.work
        anonymous = self.system.turns.account(work.address)
        await send([xmlrpc.RESULTS_START])
        for position, call in enumerate(self.request.calls):
            work.account = anonymous
            work.is_authenticated = False
            work.seconds = 0.0
            await pause()
            response = await self._run(call, position)
            if isinstance(response, bytes):
                await send(xmlrpc.result(response))
            else:
                with closing(response):
                    await response.write(lambda pieces: send(xmlrpc.long_result(iter(pieces))))
        await send([xmlrpc.RESULTS_END])

    def close(self) -> None:
        """Do nothing: no resource is held between calls."""

    async def _run(self, call: bytes | Fault, position: int) -> Response:
        """Dispatch one call of the multicall, and return its response.

        The response is a fault if the call is malformed or itself a multicall, or if the server is
        stopping. The multicall's idempotency key and the call's ``position`` make the call's key.
        """
        if isinstance(call, Fault):
            return xmlrpc.write_fault(call)
        if self.system.is_stopping:
            return xmlrpc.write_fault(Fault(FaultCode.REFUSED, _STOPPING))
        envelope = replace(self.request.envelope, body=call, is_responding=True, position=position)
        response = await self.system.dispatch(envelope)
        if isinstance(response, _Multicall):
            return xmlrpc.write_fault(Fault(FaultCode.REFUSED, _RECURSIVE))
        return response
