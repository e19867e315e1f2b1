"""Step 1 of an XML-RPC call: parses the request body, and looks up its method."""

import hashlib
import re

from oned.api import shown_parts, xmlrpc
from oned.api.steps.request import Envelope, Request, SystemRequest
from oned.model.calls.registry import INTROSPECTION, MULTICALL, Method, Registry
from oned.model.calls.values import Fault, FaultCode
from oned.resources.accounts import receipts
from oned.transactions import slicing

_STAND_INS = {MULTICALL: "one.system.version"}
"""A multicall has no session. That of its first call is checked as if for this method."""

_WITH_RECEIPT = re.compile(
    rf"(ticket[.0-9a-f-]+)/({receipts.KEY})(?:/({shown_parts.FINGERPRINT}))?"
)

_KEY = re.compile(rf'("?)(?!")([ -~]{{1,{receipts.KEY_LENGTH_MAX}}})\1')


async def whole(envelope: Envelope, registry: Registry) -> Request | SystemRequest:
    """Parse a complete body into a ``Request``, or a ``SystemRequest`` for a ``system.*`` method.

    Other calls can run while a long body is parsed.

    Raises:
        Fault: the body is not a valid call, or its method does not exist.
    """
    body = envelope.body
    if len(body) <= xmlrpc.PIECE:
        call = xmlrpc.parse_call(body)
    else:
        call = await slicing.finish(xmlrpc.parse_in_pieces(body))
    if call.name in INTROSPECTION:
        return SystemRequest(call.name, call.parameters, call.calls, envelope)
    return _request(call, registry.get(call.name), envelope)


def start(envelope: Envelope, registry: Registry) -> Request:
    """Parse the first bytes of a long body into a ``Request`` with only the method and session.

    A multicall gets the session of its first call, and ``one.system.version`` as a placeholder
    method.

    Raises:
        Fault: the bytes are malformed, the method does not exist, or the session is not within
            these bytes.
    """
    call = xmlrpc.parse_start(envelope.body)
    return _request(call, registry.get(_STAND_INS.get(call.name, call.name)), envelope)


def _request(call: xmlrpc.MethodCall, method: Method, envelope: Envelope) -> Request:
    """Build a ``Request``, separating the session from the other parameters.

    A console session of the form ``ticket/key`` is split into the ticket and the idempotency key.
    ``/fingerprint`` may follow: see ``shown_parts``.

    Raises:
        Fault: a write's ``Idempotency-Key`` is malformed.
    """
    values = call.parameters
    session = values[0] if values and isinstance(values[0], str) else None
    if session and (match := _WITH_RECEIPT.fullmatch(session)):
        return Request(call.name, method, match[1], values[1:], envelope, match[2], match[3] or "")
    key = (
        _key(envelope.key, envelope.position) if envelope.key is not None and method.writes else ""
    )
    return Request(call.name, method, session, values[1:], envelope, key)


def _key(header: str, position: int | None) -> str:
    """Return the key in an ``Idempotency-Key`` header, with or without quotes.

    The call at a ``position`` of a multicall gets a hash, which no client's own key equals.
    """
    if not (match := _KEY.fullmatch(header)):
        raise Fault(
            FaultCode.REFUSED,
            f"An {receipts.HEADER} has 1 to {receipts.KEY_LENGTH_MAX} printable ASCII characters",
        )
    if position is None:
        return match[2]
    return hashlib.sha256(f"{match[2]}\n{position}".encode()).hexdigest()
