"""``system.multicall``: several calls in one request, which are not a transaction.

Each runs as if it had come alone, after the answer to the one before it was sent. So a request
holds one answer at a time, and a client that hangs up ends the series.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from contextlib import closing

from msgspec.structs import replace

from oned.api import xmlrpc
from oned.api.answers import LongAnswer
from oned.api.dispatcher import Dispatcher, Envelope
from oned.model.calls.values import Fault, FaultCode
from oned.transactions.fair_scheduling import Account, pause

_STOPPING = "This server is stopping, so the call did not run. Send it again"


async def run(
    dispatcher: Dispatcher,
    request: Envelope,
    calls: Iterable[bytes | Fault],
    *,
    anonymous: Account,
    is_stopping: Callable[[], bool],
    send: Callable[[Iterable[bytes]], Awaitable[None]],
) -> None:
    """Run the calls in order, and send the response in pieces.

    Args:
        dispatcher: answers each call.
        request: the whole request.
        calls: each as a request of its own, or the reason why it is none.
        anonymous: the account of the client's address, which pays until a call is authenticated.
        is_stopping: whether the server has begun to shut down.
        send: writes pieces to the client.
    """
    work = request.work
    await send([xmlrpc.RESULTS_START])
    for call in calls:
        work.account, work.is_authenticated, work.seconds = anonymous, False, 0.0
        await pause()
        answer: bytes | LongAnswer
        if isinstance(call, Fault):
            answer = xmlrpc.write_fault(call)
        elif is_stopping():
            answer = xmlrpc.write_fault(Fault(FaultCode.REFUSED, _STOPPING))
        else:
            answer = await dispatcher.answer(replace(request, body=call))
        if isinstance(answer, LongAnswer):
            with closing(answer):
                await send(xmlrpc.long_result(answer.pieces))
        else:
            await send(xmlrpc.result(answer))
    await send([xmlrpc.RESULTS_END])
