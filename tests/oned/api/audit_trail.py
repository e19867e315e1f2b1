"""Reads the audit trail of a server in this process."""

import io
import json
import xmlrpc.client

import aiohttp
import pytest

from oned.api import auditor
from oned.telemetry import logs

ADMIN, ANN, BOB = "oneadmin:opennebula", "ann:ann-password", "bob:bob-password"


class Trail:
    def __init__(self, server):
        self.server, self.services = server, server.internals.services
        self.url = f"http://127.0.0.1:{server.port}"
        self.auditor = auditor.Auditor(server.internals.dispatcher)

    async def post(self, method, *parameters):
        body = xmlrpc.client.dumps(parameters, method)
        async with aiohttp.request("POST", f"{self.url}/RPC2", data=body) as response:
            return xmlrpc.client.loads(await response.read())[0][0]

    async def call(self, method, *parameters, who=ADMIN, succeeds=True):
        has_succeeded, answer, *_ = await self.post(f"one.{method}", who, *parameters)
        assert has_succeeded == succeeds, answer
        return answer

    async def add_users(self):
        for each in (ANN, BOB):
            await self.call("user.allocate", *each.split(":"), "core", [])

    async def read(self, *filters, who=ADMIN, after="0"):
        await self.auditor.store_notes()
        found = []
        while after:
            after, *lines = (await self.call("zone.audit", after, *filters, who=who)).split("\n")
            found += map(json.loads, lines)
        return found

    async def last(self):
        return (await self.read())[-1]


def named(record):
    return [(each["type"], each["id"], each.get("owner")) for each in record["objects"]]


@pytest.fixture
async def trail(server):
    """A zone with the users ann (2) and bob (3)."""
    made = Trail(server)
    await made.add_users()
    return made


@pytest.fixture
def logged(monkeypatch):
    """Returns the records that were written to the log since the last time."""
    stream = io.StringIO()
    monkeypatch.setattr(logs._origin, "stream", stream)
    monkeypatch.setattr(logs._origin, "lines", None)

    def take():
        lines = stream.getvalue().splitlines()
        stream.truncate(stream.seek(0))
        return [json.loads(line)["record"] for line in lines]

    return take
