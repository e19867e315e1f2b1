"""Encodes and decodes the HTTP headers of a reply: its warnings, or the details of a failure.

These are a failure's kind, the attribute at fault, and an everyday explanation of the reason. They
are headers, because programs that unpack the result array would fail on another element.
"""

from collections.abc import Callable
from urllib.parse import quote, unquote

from oned.model.calls.failures import Code, Failure, FailureKind
from oned.model.calls.opennebula_failures import kind_by_wording
from oned.model.calls.values import Warned
from oned.template import warnings

KIND_HEADER = "X-One-Failure"
ATTRIBUTE_HEADER = "X-One-Attribute"
REASON_HEADER = "X-One-Reason"

ATTRIBUTE_MAX = 256
"""Characters of the encoded attribute. A longer one is not sent: users choose its name."""

REASON_MAX = 2048
"""Likewise for the reason. Without it, the console shows the failure's text."""

_CODES = {code.value: code for code in Code}


class FailedReply(bytes):
    """The response to a call that failed. See ``Failure`` for the attributes."""

    kind: FailureKind
    attribute: str
    reason: str


def failed(
    response: bytes, kind: FailureKind, attribute: str = "", reason: str = ""
) -> FailedReply:
    """Return the response bytes with a failure's details attached, for ``headers_of``."""
    reply = FailedReply(response)
    reply.kind = kind
    reply.attribute = attribute
    reply.reason = reason
    return reply


def headers_of(response: bytes) -> list[tuple[str, str]]:
    """Return the headers to send with a response, in ASCII. Plain ``bytes`` have none."""
    if isinstance(response, FailedReply):
        return list(failure_headers(response.kind, response.attribute, response.reason).items())
    if isinstance(response, Warned):
        return [(warnings.HEADER, it) for it in warnings.to_headers(response.warnings)]
    return []


def failure_headers(kind: FailureKind, attribute: str = "", reason: str = "") -> dict[str, str]:
    """Return the headers for a failure. An empty or overlong attribute or reason is omitted."""
    headers = {KIND_HEADER: kind.value}
    if 0 < len(encoded := quote(attribute, errors="replace")) <= ATTRIBUTE_MAX:
        headers[ATTRIBUTE_HEADER] = encoded
    if 0 < len(encoded := quote(reason, errors="replace")) <= REASON_MAX:
        headers[REASON_HEADER] = encoded
    return headers


def kind_by_status(status: int) -> FailureKind:
    """Return the failure kind for an HTTP error status.

    429 and 503 are transient, 408, 500, 502 and 504 have an unknown outcome, and the rest are
    refusals. Only a 503 from the server itself guarantees that nothing was changed; a 503 from a
    proxy does not.
    """
    if status in (429, 503):
        return FailureKind.TRANSIENT
    return FailureKind.UNKNOWN if status in (408, 500, 502, 504) else FailureKind.REFUSED


def received(code: int, text: str, kind: str | None = None, attribute: str = "") -> Failure:
    """Build a ``Failure`` from another server's reply.

    If the reply states no kind, as those of OpenNebula do not, it is inferred from the text.
    """
    known = read_kind(kind) or kind_by_wording(code, text)
    return Failure(_CODES.get(code, Code.INTERNAL), text, kind=known, attribute=attribute)


def received_over_http(code: int, text: str, header: Callable[[str], str | None]) -> Failure:
    """Build a ``Failure`` from another server's reply, whose HTTP headers ``header`` looks up."""
    return received(code, text, header(KIND_HEADER), read_attribute(header(ATTRIBUTE_HEADER)))


def read_kind(value: str | None) -> FailureKind | None:
    """Parse ``KIND_HEADER``.

    Return None if it is absent, and UNKNOWN for a later release's kind.
    """
    if not value:
        return None
    try:
        return FailureKind(value)
    except ValueError:
        return FailureKind.UNKNOWN


def read_attribute(value: str | None) -> str:
    """Percent-decode the value of the attribute header or reason header; "" if it is absent."""
    return unquote(value or "")
