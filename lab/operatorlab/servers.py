"""The servers of many zones, simulated in one process: ``/status`` and a few XML-RPC methods.

Each server has its own address, since the ports are fixed. Raft is barely modelled, because only
the operator is measured. Calls on a zone's objects go to a real server, if the lab has one.
"""

import ipaddress
import re
import ssl
import time
import xmlrpc.client
from dataclasses import dataclass, field
from importlib.metadata import version
from pathlib import Path
from typing import Any

import aiohttp
from aiohttp import web

from onezone_operator import naming
from onezone_operator.zone.failures import KIND_HEADER

__all__ = ["Servers"]

CATCH_UP_SECONDS = 0.3
"""A learner votes after this."""
API_PORT, ADMIN_PORT = 2633, 2636
_NAME = re.compile(r'NAME = "([^"]+)"')
_READS = {
    "one.zonepool.info": "<ZONE_POOL><ZONE><ID>0</ID><NAME>OpenNebula</NAME><TEMPLATE>"
    "<ENDPOINT>{endpoint}</ENDPOINT></TEMPLATE></ZONE></ZONE_POOL>",
    "one.zone.info": "<ZONE><ID>0</ID><TEMPLATE><ENDPOINT>{endpoint}</ENDPOINT></TEMPLATE></ZONE>",
    "one.serveradmin.info": "<SERVERADMIN><PASSWORD>simulated</PASSWORD></SERVERADMIN>",
}


@dataclass
class _Member:
    id: int
    name: str
    since: float

    @property
    def is_voter(self) -> bool:
        return time.monotonic() - self.since > CATCH_UP_SECONDS


@dataclass
class _Zone:
    uuid: str
    members: list[_Member] = field(default_factory=list)
    up: set[str] = field(default_factory=set)
    leader: str = ""
    term: int = 0
    ids: int = 0

    def add(self, name: str) -> int:
        self.members.append(_Member(self.ids, name, time.monotonic() if self.ids else 0.0))
        self.ids += 1
        return self.ids - 1

    def elect(self) -> None:
        """The first voter that is up leads."""
        voters = [each.name for each in self.members if each.is_voter and each.name in self.up]
        if voters and self.leader not in voters:
            self.leader, self.term = voters[0], self.term + 1


class Servers:
    """Serves the simulated servers, at addresses of one network that is routed locally."""

    def __init__(self, network: ipaddress.IPv4Network, backend: Path) -> None:
        """``backend`` is a file that may come to hold the URL and session of a real zone."""
        self._backend = backend
        self._network = network
        self._zones: dict[tuple[str, str], _Zone] = {}
        self._at: dict[str, tuple[_Zone, str]] = {}
        self._addresses: dict[tuple[str, str], str] = {}
        self._runner: web.AppRunner | None = None
        self.answered = 0

    async def start(self) -> None:
        application = web.Application()
        application.router.add_get("/status", self._status)
        application.router.add_post("/RPC2", self._call)
        self._runner = web.AppRunner(application, access_log=None)
        await self._runner.setup()

    async def stop(self) -> None:
        if self._runner is not None:
            await self._runner.cleanup()

    async def run(
        self, namespace: str, zone: str, server: str, uuid: str, tls: ssl.SSLContext | None
    ) -> str:
        """Start a server, and return its address. It keeps that and ``tls`` across restarts."""
        found = self._zones.setdefault((namespace, zone), _Zone(uuid))
        if not found.members:
            found.add(server)
        found.up.add(server)
        address = self._addresses.get((namespace, server))
        if address is None:
            address = str(self._network[len(self._addresses) + 1])
            self._addresses[namespace, server] = address
            self._at[address] = (found, server)
            assert self._runner is not None
            await web.TCPSite(self._runner, address, API_PORT, ssl_context=tls).start()
            await web.TCPSite(self._runner, address, ADMIN_PORT).start()
        return address

    def end(self, namespace: str, zone: str, server: str) -> None:
        """Stop a server."""
        found = self._zones.get((namespace, zone))
        if found is not None:
            found.up.discard(server)

    def _who(self, request: web.Request) -> tuple[_Zone, str]:
        assert request.transport is not None
        zone, server = self._at[request.transport.get_extra_info("sockname")[0]]
        if server not in zone.up:
            raise web.HTTPServiceUnavailable
        zone.elect()
        self.answered += 1
        return zone, server

    async def _status(self, request: web.Request) -> web.Response:
        zone, server = self._who(request)
        leads = server == zone.leader
        ids = {each.name: each.id for each in zone.members}
        knows = server in ids
        commit = int(time.monotonic())  # A zone's log grows even while nobody calls it.
        report: dict[str, Any] = {
            "version": version("onezone-operator"),
            "name": server,
            "zone_uuid": zone.uuid if knows else "",
            "server_id": ids.get(server),
            "state": "leader" if leads else "follower",
            "term": zone.term,
            "leader_id": ids.get(zone.leader, -1),
            "commit": commit,
            "log_index": commit,
            "time": int(time.time()),
            "serving": leads,
            "initialised": knows,
            "configuration_committed": True,
            "database": "ok",
            "members": [
                {
                    "id": each.id,
                    "name": each.name,
                    "endpoint": f"http://{each.name}:{API_PORT}/RPC2",
                    "voter": each.is_voter,
                    "match": commit if leads else None,
                    "lag": 0 if leads else None,
                    "last_contact_seconds": _contact(zone, each.name) if leads else None,
                }
                for each in (zone.members if knows else ())
            ],
        }
        return web.json_response(report)

    async def _call(self, request: web.Request) -> web.Response:
        zone, server = self._who(request)
        parameters, method = xmlrpc.client.loads(await request.text())
        if server != zone.leader:
            return _answer(False, "this server does not lead")
        if method in _READS:
            namespace, name = next(key for key, each in self._zones.items() if each is zone)
            endpoint = naming.zone_endpoint(name, namespace, scheme=request.scheme)
            return _answer(True, _READS[method].format(endpoint=endpoint))
        if not str(method).startswith("one.zone."):
            return await self._forward(str(method), parameters)
        if method == "one.zone.addserver":
            found = _NAME.search(str(parameters[2]))
            assert found is not None
            return _answer(True, zone.add(found.group(1)))
        if method == "one.zone.transferleader":
            return self._transfer(zone, int(str(parameters[2])))
        assert method == "one.zone.delserver"
        zone.members = [each for each in zone.members if each.id != parameters[2]]
        return _answer(True, parameters[2])

    async def _forward(self, method: str, parameters: tuple[Any, ...]) -> web.Response:
        """Replace only oneadmin's session, since the real zone has another password."""
        url, own = self._backend.read_text().split()
        session = own if parameters[0].startswith("oneadmin:") else parameters[0]
        call = xmlrpc.client.dumps((session, *parameters[1:]), method)
        async with aiohttp.request("POST", url, data=call) as answer:
            headers = {key: it for key, it in answer.headers.items() if key.startswith("X-One-")}
            return web.Response(body=await answer.read(), content_type="text/xml", headers=headers)

    def _transfer(self, zone: _Zone, server_id: int) -> web.Response:
        others = [each for each in zone.members if each.is_voter and each.name != zone.leader]
        wished = [each for each in others if server_id in {-1, each.id} and each.name in zone.up]
        if not wished:
            return _answer(False, "no such follower")
        zone.leader, zone.term = wished[0].name, zone.term + 1
        return _answer(True, wished[0].id)


def _contact(zone: _Zone, name: str) -> float:
    return time.monotonic() % 0.1 if name in zone.up else 60.0


def _answer(success: bool, value: Any) -> web.Response:
    body = xmlrpc.client.dumps(([success, value, 0],), methodresponse=True)
    headers = {} if success else {KIND_HEADER: "refused"}
    return web.Response(text=body, content_type="text/xml", headers=headers)
