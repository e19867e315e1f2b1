"""The HTTP response of a call that ``simple_http`` serves."""

from aiohttp.helpers import rfc822_formatted_time

from oned.model.calls.replies import headers_of

_HEAD = b"HTTP/1.1 200 OK\r\nContent-Type: text/xml\r\n%b\r\nDate: %b\r\n%b\r\n"


def head(headers: bytes, *, stays_open: bool) -> bytes:
    """Return the HTTP status line and headers for an XML answer.

    ``headers`` are included, and must contain Content-Length or Transfer-Encoding.
    """
    closing = b"" if stays_open else b"Connection: close\r\n"
    return _HEAD % (headers, rfc822_formatted_time().encode(), closing)


def whole(answer: bytes, *, stays_open: bool) -> bytes:
    """Return the complete HTTP response for an XML answer, with its failure or warning headers."""
    headers = b"Content-Length: %d" % len(answer)
    if type(answer) is not bytes:
        for name, value in headers_of(answer):
            headers += f"\r\n{name}: {value}".encode()
    return head(headers, stays_open=stays_open) + answer
