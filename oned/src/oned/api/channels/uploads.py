"""``/upload/<image id>``: streams an image's file to its storage host.

``GET`` returns the offset at which to continue, and ``PUT ?offset=N`` sends data from there. The
server keeps no state and needs no leader, so a client can continue through any other server.
"""

import asyncio
import re

from aiohttp import web

from oned.agent.streams.upload import FULL, GAP, NOT_OPEN, Part
from oned.api.channels.http_access import Refusal, authenticate, session_of
from oned.api.freshness import Tables
from oned.api.services import Services
from oned.base.errors import StorageError
from oned.model import activation
from oned.model.audit import describing
from oned.model.calls import failures
from oned.model.calls.failures import Code, Failure
from oned.model.calls.registry import integer
from oned.model.tables.orders import OpenOrder, Target
from oned.resources.images import uploads
from oned.transactions.readers import Current
from oned.transactions.shares import Payer, Shares
from oned.transactions.streams import StreamError

PATH = "/upload"
STREAMS_MAX = 32
STREAMS_PER_USER = 4
STALL_SECONDS = 45.0
"""How long a client or a storage host may make no progress."""

_STATUS = {NOT_OPEN: 429, FULL: 507, GAP: 416}
_NUMBER = re.compile("[0-9]{1,18}")
_UPLOAD = describing.action("image.upload", integer("id"), integer("offset"))
_USAGE = f"Use GET {PATH}/IMAGE_ID, or PUT {PATH}/IMAGE_ID?offset=BYTES"


class Uploads:
    def __init__(self, services: Services) -> None:
        self._services = services
        self._shares = Shares(STREAMS_MAX, STREAMS_PER_USER)

    async def answer(self, request: web.BaseRequest) -> web.StreamResponse:
        """Serve an upload request. Return JSON, or an HTTP error that closes the connection."""
        try:
            return web.json_response(await self._serve(request))
        except Refusal as refusal:
            response = refusal.response
            response.force_close()
            return response

    async def _serve(self, request: web.BaseRequest) -> dict[str, int]:
        """Authorize a request, and audit and relay its data, if any, to the storage host.

        Returns:
            The ``offset`` at which to continue and the file's total ``length``. A GET without an
            image ID returns only the timeout ``idle_seconds``.

        Raises:
            Refusal: the request is invalid or not allowed, or the transfer failed.
        """
        if request.method not in ("GET", "PUT"):
            raise Refusal(405, _USAGE, {"Allow": "GET, PUT"})
        services = self._services
        tables = await services.freshness.catch_up()
        caller = await authenticate(
            services, session_of(request), services.clients.address(request)
        )
        oid = -1
        try:
            if services.zone_disabled:
                raise Refusal.of(failures.zone_disabled())
            call = services.call(PATH, caller, Current(services))
            activation.require_active(call.reader)
            if (request.method, request.path) == ("GET", PATH):
                return {"idle_seconds": uploads.IDLE_SECONDS}
            oid = _number(request.path.removeprefix(f"{PATH}/"))
            row = uploads.authorize(call, oid)
        except StorageError:
            raise Refusal(503, failures.NO_DATABASE) from None
        except Failure as failure:
            if failure.code is Code.NO_EXISTS and tables is not Tables.CURRENT:
                raise Refusal(503, failures.NO_LEADER) from None
            services.audit.refusal(caller, _UPLOAD, [oid], failure)
            raise Refusal.of(failure) from None
        if row is None:
            raise Refusal(410, "The image does not wait for an upload. See: oneimage show")
        if refusal := self._shares.refusal(payer := Payer.of(caller)):
            raise Refusal(429, f"Too many uploads at once: {refusal}")
        with self._shares.holding(payer):
            part = _part(request, row)
            if part["length"]:
                services.audit.note(caller, _UPLOAD, [oid, part["offset"]])
            offset = await self._relay(request, row.target, part)
        return {"offset": offset, "length": row.order["work"]["length"]}

    async def _relay(self, request: web.BaseRequest, target: Target, part: Part) -> int:
        """Stream the request's body to the storage host, and return the partial file's length.

        Raises:
            Refusal: the host refuses or fails, or the transfer stalls.
        """
        try:
            async with (
                asyncio.timeout(STALL_SECONDS) as stall,
                self._services.streams.open(target, "upload", part) as stream,
            ):
                while part["length"] and (block := await request.content.readany()):
                    await stream.write(block)
                    stall.reschedule(asyncio.get_running_loop().time() + STALL_SECONDS)
                stream.write_eof()
                return int(await stream.read())
        except StreamError as error:
            text = str(error)
            status = next((code for cause, code in _STATUS.items() if cause in text), 502)
            raise Refusal(status, text) from None
        except ValueError:
            raise Refusal(502, f"{target.host} gave an invalid answer") from None
        except OSError, web.RequestPayloadError:
            raise Refusal(408, "The client or the storage host stopped during the upload") from None


def _part(request: web.BaseRequest, row: OpenOrder) -> Part:
    """Return the file and the byte range that a request uploads. A GET has an empty range.

    ``row`` is the stored record of the pending upload, with the file's staging path and total
    length.

    Raises:
        Refusal: the offset is invalid, the length is missing, or the range exceeds the image's
            size.
    """
    work = row.order["work"]
    if request.method == "GET":
        return Part(staged=work["staged"], offset=0, length=0)
    offset = _number(request.query.get("offset", "0"))
    length = request.content_length
    if length is None:
        raise Refusal(411, "An upload needs Content-Length")
    if offset + length > work["length"]:
        raise Refusal(413, f"The data ends beyond the image's UPLOAD_BYTES of {work['length']}")
    return Part(staged=work["staged"], offset=offset, length=length)


def _number(text: str) -> int:
    """Parse a non-negative decimal number, or raise ``Refusal`` with the usage text."""
    if not _NUMBER.fullmatch(text):
        raise Refusal(400, _USAGE)
    return int(text)
