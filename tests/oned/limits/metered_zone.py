"""A client of one real server with dummy hosts, which notes the longest turn of each call."""

import asyncio
import json
import sys
import xmlrpc.client
from contextlib import contextmanager
from pathlib import Path

import aiohttp
from lxml import etree

from lab.processes import Child, free_ports, wait_until

ADMIN, TENANT = "oneadmin:secret", "tenant:a-secret"
TENANT_ID = 2

_SERVER = Path(__file__).with_name("metered_server.py")
_PARSER = etree.XMLParser(huge_tree=True)


class Refused(Exception):
    pass


class Zone:
    """Hosts 0 and 1 have room for any VM; images go to datastore 100, and VMs to 101.

    Attributes:
        turns: the most work in one turn, and its slowest functions, by method or view. That
            includes the leader's loops, which count for the call that precedes them.
    """

    def __init__(self, directory: Path) -> None:
        self.port, admin, self.gate = free_ports(3)
        (directory / "one_auth").write_text(ADMIN)
        (directory / "oned.conf").write_text(
            f"PORT={self.port} LISTEN_ADDRESS=127.0.0.1 BULK_WRITE_RATE=0"
            ' HM_MAD=[ARGUMENTS="-p 0"]'
            f" ADMIN=[PORT={admin}, LISTEN_ADDRESS=127.0.0.1] ONEGATE_PORT={self.gate}"
            f" ONEGATE_ENDPOINT=http://127.0.0.1:{self.gate} LOG=[SYSTEM=std, DEBUG_LEVEL=1]"
        )
        self._log = directory / "oned.log"
        self._server = Child(
            [sys.executable, str(_SERVER), "serve", "-c", str(directory / "oned.conf")],
            self._log,
            {"ONED_VAR": str(directory / "var"), "ONE_AUTH": str(directory / "one_auth")},
        )
        self.turns, self._subject, self._read = {}, "", 0

    def start(self):
        self._server.start()
        wait_until(self._serves, "serving")
        self._note("")
        self.turns.clear()
        self.admin("user.allocate", "tenant", "a-secret", "core", [])
        for name in ("aa", "bb"):
            host = self.admin("host.allocate", name, "dummy", "dummy", -1)
            self.admin("host.update", host, "RESERVED_CPU=-999999 RESERVED_MEM=-999999999", 1)
        self.admin("datastore.allocate", "NAME=images DS_MAD=dummy TM_MAD=dummy", -1)
        self.admin("datastore.allocate", "NAME=vms TYPE=SYSTEM_DS TM_MAD=dummy", -1)
        self.admin("datastore.enable", 0, False)
        self.until("datastore", 100, "FREE_MB > 0")

    def stop(self):
        self._server.end()

    def _serves(self):
        assert not self._server.has_ended(), self._log.read_text()
        try:
            return self.admin("zone.info", 0) and self.admin("acl.info")
        except OSError, Refused:
            return False

    def _note(self, subject):
        """Charge the turns so far to the former subject."""
        with self._log.open("rb") as log:
            log.seek(self._read)
            lines = [line for line in log if line.endswith(b"\n")]
        self._read += sum(map(len, lines))
        turns = [json.loads(line) for line in lines if line.startswith(b"[")]
        self.turns[self._subject] = max([self.turns.get(self._subject, [0, ""]), *turns])
        self._subject = subject

    def _send(self, session, method, *arguments):
        with xmlrpc.client.ServerProxy(f"http://127.0.0.1:{self.port}/RPC2") as server:
            is_done, answer, *_ = getattr(server, f"one.{method}")(session, *arguments)
        if not is_done:
            raise Refused(answer)
        return answer

    def __call__(self, method, *arguments, session=TENANT):
        self._note(method)
        return self._send(session, method, *arguments)

    @contextmanager
    def unmetered(self):
        """Save the cost of counting for calls that only repeat another."""
        (flag := self._log.with_name("unmetered")).touch()
        yield
        flag.unlink()

    def several(self, create, count):
        """Call ``create`` with so many numbers, and count only the work of the last."""
        with self.unmetered():
            first = [create(number) for number in range(count - 1)]
        return [*first, create(count - 1)]

    def admin(self, method, *arguments):
        return self(method, *arguments, session=ADMIN)

    def until(self, noun, oid, xpath):
        """Wait until an object's entry in its list matches."""
        more = {"vm": (-2, oid, oid, -2), "image": (-2, oid, oid), "marketapp": (-2, oid, oid)}

        def holds():
            listed = self._send(ADMIN, f"{noun}pool.info", *more.get(noun, ()))
            return etree.fromstring(listed, _PARSER).xpath(f"*[ID={oid}][{xpath}]")

        wait_until(holds, f"{noun} {oid} with {xpath}")

    def running(self, vm):
        self.until("vm", vm, "LCM_STATE=3")

    def view(self, name, **query):
        """Open one of the console's views as an administrator and as the tenant."""
        self._note(f"view {name}")
        for session in (ADMIN, TENANT):
            message = asyncio.run(self._view(session, {"view": name, "limit": 100, **query}))
            assert "data" in message or session == TENANT, message

    async def _view(self, session, query):
        origin, login = f"http://127.0.0.1:{self.port}", session.split(":")
        headers = {"Origin": origin, "X-OneZone-Console": "1"}
        jar = aiohttp.CookieJar(unsafe=True)
        async with aiohttp.ClientSession(origin, headers=headers, cookie_jar=jar) as http:
            body = dict(zip(("user", "password"), login, strict=True))
            await http.post("/console/session", json=body, raise_for_status=True)
            async with http.ws_connect("/console/live", max_msg_size=0) as socket:
                await socket.send_json({"it": query})
                while "key" not in (message := await socket.receive_json()):
                    pass
                return message

    def finish(self):
        self._send(ADMIN, "system.version")
        self._note("")
