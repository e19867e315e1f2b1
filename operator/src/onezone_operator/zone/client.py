"""The aiohttp client for oned's XML-RPC API and ``/status``. It implements ``ZoneApi``.

It connects to pod IPs, because DNS names can be slow to appear and a Service could route elsewhere.
A ``session`` is "user:password". A failed call raises ``ZoneError``.
"""

import asyncio
import json
import ssl
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import lru_cache
from typing import Any, Self

import aiohttp

from onezone_operator import naming
from onezone_operator.errors import ZoneError, ZoneUnreachable
from onezone_operator.models.companions import ZoneAnswer
from onezone_operator.models.observed import BackupReport, ServerReport
from onezone_operator.models.zone_objects import Parameter
from onezone_operator.zone.codec import (
    build_server_template,
    decode_answer,
    encode_call,
    parse_companion_access,
    parse_data_migrations,
    parse_endpoint,
    parse_report,
)
from onezone_operator.zone.interface import ApiAddress

_ANSWER_MAX = 1024 * 1024
"""Largest response, in bytes. The status of nine servers has a few thousand."""

POOL_BYTES_MAX = 16 * 1024 * 1024
"""Largest list of a zone's objects. Parsing it takes several times as much memory."""

_MERGE = 1
"""The type of update that keeps a template's other attributes."""

_SLOW = {
    # A standby first waits for its archive, its primary and the hosts.
    "one.zone.promote": aiohttp.ClientTimeout(total=60),
    # A host first reads the source's size.
    "one.image.allocate": aiohttp.ClientTimeout(total=30),
}


class ZoneClient:
    """Connections to the servers of all zones. Use as an async context manager.

    Args:
        status_seconds: timeout of a request for ``/status``.
        call_seconds: timeout of an XML-RPC call.
        may_write: called before each XML-RPC call; raises if this process must not write.
    """

    def __init__(
        self,
        *,
        status_seconds: float,
        call_seconds: float,
        may_write: Callable[[], None] = lambda: None,
    ) -> None:
        """Set the timeouts of ``/status`` and of XML-RPC calls.

        ``may_write`` is called before each XML-RPC call, and raises to prevent it.
        """
        self._may_write = may_write
        self._status_timeout = aiohttp.ClientTimeout(total=status_seconds)
        self._call_timeout = aiohttp.ClientTimeout(total=call_seconds)
        self._session: aiohttp.ClientSession | None = None

    async def __aenter__(self) -> Self:
        # Ignore proxy variables: pods are reached directly.
        self._session = aiohttp.ClientSession(trust_env=False)
        return self

    async def __aexit__(self, *_: object) -> None:
        if self._session is not None:
            await self._session.close()

    async def read_reports(self, addresses: Mapping[str, str]) -> dict[str, ServerReport]:
        """Read ``/status`` concurrently from each server in ``addresses`` (name → IP address).

        Servers that fail to answer, or that answer with another name, are left out of the result.
        """
        names = list(addresses)
        answers = await asyncio.gather(
            *(self._read_report(addresses[name]) for name in names), return_exceptions=True
        )
        reports = {}
        for name, answer in zip(names, answers, strict=True):
            if isinstance(answer, ZoneError):
                continue
            if isinstance(answer, BaseException):
                raise answer
            if answer.name == name:
                reports[name] = answer
        return reports

    async def read_companion_access(self, address: ApiAddress, session: str) -> ZoneAnswer:
        """Read the zones' endpoints and serveradmin's credentials, for FireEdge and OneFlow."""
        zones = await self._call(address, "one.zonepool.info", session)
        user = await self._call(address, "one.serveradmin.info", session)
        return parse_companion_access(zones, user, address.zone_id)

    async def read_endpoint(self, address: ApiAddress, session: str) -> str:
        """Read the ENDPOINT in the zone's template."""
        return parse_endpoint(await self._call(address, "one.zone.info", session, address.zone_id))

    async def read_data_migrations(self, address: ApiAddress, session: str) -> tuple[str, ...]:
        """Read the names of the unfinished data migrations."""
        answer = await self._call(address, "one.zone.migrations", session, address.zone_id)
        return parse_data_migrations(answer)

    async def set_endpoint(self, address: ApiAddress, session: str, *, endpoint: str) -> None:
        """Set the ENDPOINT in the zone's template, and keep its other attributes."""
        template = f'ENDPOINT = "{endpoint}"'
        await self._call(address, "one.zone.update", session, address.zone_id, template, _MERGE)

    async def add_server(
        self, address: ApiAddress, session: str, *, name: str, endpoint: str, peer: str
    ) -> None:
        """Add a Raft learner, with the API URL ``endpoint`` and the Raft address ``peer``."""
        template = build_server_template(name=name, endpoint=endpoint, peer=peer)
        await self._call(address, "one.zone.addserver", session, address.zone_id, template)

    async def delete_server(self, address: ApiAddress, session: str, *, server_id: int) -> None:
        await self._call(address, "one.zone.delserver", session, address.zone_id, server_id)

    async def transfer_leadership(
        self, address: ApiAddress, session: str, *, server_id: int
    ) -> int:
        """Transfer leadership to a server, or to the best one (-1). Return the new leader's ID."""
        answer = await self._call(
            address, "one.zone.transferleader", session, address.zone_id, server_id
        )
        if not isinstance(answer, int):
            raise ZoneError("one.zone.transferleader answers with no id")
        return answer

    async def keep_leader(
        self, address: ApiAddress, session: str, *, server_id: int, despite: Sequence[str]
    ) -> None:
        """Make a server the leader, and keep it so despite the faults named in ``despite``."""
        await self._call(
            address,
            "one.zone.transferleader",
            session,
            address.zone_id,
            server_id,
            ",".join(despite),
        )

    async def release_leader(self, address: ApiAddress, session: str) -> None:
        """Undo ``keep_leader``, so that a leader with faults may step down automatically again."""
        await self._call(address, "one.zone.releaseleader", session, address.zone_id)

    async def report_backup(
        self, address: ApiAddress, session: str, *, report: BackupReport
    ) -> None:
        """Tell the zone whether scheduled backups are failing, and when the next is overdue."""
        deadline = report.deadline.isoformat() if report.deadline else ""
        await self._call(
            address, "one.zone.reportbackup", session, address.zone_id, deadline, report.has_failed
        )

    async def set_public_certificate(
        self, address: ApiAddress, session: str, *, pair: tuple[str, str] | None
    ) -> None:
        """Store a chain and its key as the public certificate, or remove it. Idempotent."""
        method = "one.zone.setcertificate" if pair else "one.zone.delcertificate"
        await self._call(address, method, session, address.zone_id, *(pair or ()))

    async def set_receiver(
        self, address: ApiAddress, session: str, *, name: str, url: str | None, source: str = ""
    ) -> None:
        """Store a receiver of notifications, or remove it if ``url`` is None."""
        if url is None:
            await self._call(address, "one.zone.delreceiver", session, address.zone_id, name)
        else:
            receiver = name, url, name == naming.HEARTBEAT_KEY, source
            await self._call(address, "one.zone.setreceiver", session, address.zone_id, *receiver)

    async def hold_level(self, address: ApiAddress, session: str, *, held: bool) -> None:
        """Stop the zone level (the version of stored formats) from rising, or allow it again."""
        await self._call(address, "one.zone.holdlevel", session, address.zone_id, held)

    async def join_federation(
        self, address: ApiAddress, session: str, *, token: str, keep_accounts: bool = False
    ) -> None:
        """Make the zone a slave of the master that issued ``token``.

        With ``keep_accounts``, the zone's own users and groups move into the federation.
        """
        password = session.partition(":")[2]
        await self._call(address, "one.federation.join", session, token, password, keep_accounts)

    async def promote_standby(self, address: ApiAddress, session: str, *, mode: str) -> None:
        """Make a standby zone take over from its primary. ``mode``: planned, disaster or force."""
        await self._call(address, "one.zone.promote", session, address.zone_id, mode)

    async def call(self, address: ApiAddress, method: str, *parameters: Parameter) -> Any:
        """Make any XML-RPC call, and return its value. Accept up to ``POOL_BYTES_MAX`` bytes."""
        return await self._call(address, method, *parameters, most=POOL_BYTES_MAX)

    async def _read_report(self, address: str) -> ServerReport:
        """Fetch and parse ``/status`` from the admin port at this IP address."""
        url = f"http://{_host(address)}:{naming.ADMIN_PORT}/status"
        body, _ = await self._request("GET", url, deadline=self._status_timeout)
        try:
            data = json.loads(body)
        except ValueError as error:
            raise ZoneError(f"{url} is no JSON") from error
        return parse_report(data)

    async def _call(
        self, address: ApiAddress, method: str, *parameters: Parameter, most: int = _ANSWER_MAX
    ) -> Any:
        """Make an XML-RPC call, and return its value. ``address.failover`` may repeat it.

        ``most`` is the largest accepted response, in bytes.
        """
        if address.failover is None:
            return await self._call_once(address, method, parameters, most=most)

        async def send(name: str, key: str) -> Any:
            host = f"{name}.{address.host.partition('.')[2]}"
            server = replace(address, address=address.pods[name], host=host)
            return await self._call_once(server, method, parameters, most=most, key=key)

        async def read(name: str) -> ServerReport | None:
            return (await self.read_reports({name: address.pods[name]})).get(name)

        return await address.failover.call(method, send, read)

    async def _call_once(
        self,
        address: ApiAddress,
        method: str,
        parameters: Sequence[Parameter],
        *,
        most: int,
        key: str = "",
    ) -> Any:
        """Make one attempt at a call, with the idempotency ``key`` unless that is empty.

        The callback ``may_write`` runs first, and raises if this process must not make changes.
        """
        self._may_write()
        scheme = "http" if address.authority is None else "https"
        url = f"{scheme}://{_host(address.address)}:{naming.API_PORT}/RPC2"
        body, headers = await self._request(
            "POST",
            url,
            deadline=_SLOW.get(method, self._call_timeout),
            most=most,
            data=encode_call(method, *parameters),
            headers={"Content-Type": "text/xml"} | ({"Idempotency-Key": key} if key else {}),
            tls={} if address.authority is None else _tls(address.host, address.authority),
        )
        return decode_answer(body, headers)

    async def _request(
        self,
        verb: str,
        url: str,
        *,
        deadline: aiohttp.ClientTimeout,
        most: int = _ANSWER_MAX,
        data: bytes | None = None,
        headers: Mapping[str, str] | None = None,
        tls: Mapping[str, Any] | None = None,
    ) -> tuple[bytes, Mapping[str, str]]:
        """Send an HTTP request, and return the response's body and headers.

        Raises:
            ZoneUnreachable: the connection failed or timed out.
            ZoneError: the status is not 200, or the body has more than ``most`` bytes.
        """
        if self._session is None:
            raise RuntimeError("ZoneClient is used outside of its context")
        try:
            async with self._session.request(
                verb,
                url,
                data=data,
                headers=headers,
                timeout=deadline,
                allow_redirects=False,
                **(tls or {}),
            ) as response:
                body = bytearray()
                while not response.content.at_eof() and len(body) <= most:
                    body += await response.content.read(most + 1 - len(body))
                status = response.status
        except (TimeoutError, aiohttp.ClientError, OSError) as error:
            raise ZoneUnreachable(f"{url}: {type(error).__name__} {error}".rstrip()) from error
        if len(body) > most:
            raise ZoneError(f"{url} answers with more than {most} bytes")
        if status != 200:  # noqa: PLR2004 - OK
            raise ZoneError(f"{url} answers {status}")
        return bytes(body), response.headers


@lru_cache(maxsize=256)  # Connections are reused only with the same context.
def _tls(host: str, authority: str) -> dict[str, Any]:
    """Return TLS options that verify the server's DNS name, although it is called by IP address.

    Raises:
        ZoneError: ``authority`` is not a valid CA bundle.
    """
    try:
        # create_default_context would trust the system's CAs if the bundle were empty.
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(cadata=authority)
        # Trust intermediate CAs in the bundle too, as the servers do.
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    except (ssl.SSLError, ValueError) as error:
        raise ZoneError("ca.crt beside the API's certificate is unusable") from error
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    return {"ssl": context, "server_hostname": host}


def _host(address: str) -> str:
    """Return an IP address as it is written in a URL, with brackets for IPv6."""
    return f"[{address}]" if ":" in address else address
