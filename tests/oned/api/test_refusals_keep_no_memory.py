"""A failed call is freed at once. The server collects garbage too rarely to rely on that."""

import asyncio
import gc
import re
import xmlrpc.client

import pytest

from oned.api.steps.request import Envelope
from oned.base.errors import Rejected
from oned.model.calls.registry import Type
from oned.resources.catalogue import all_methods
from oned.transactions.fair_scheduling import Work
from oned.transactions.templates import LONG
from tests.oned.api.conftest import ONEADMIN
from tools.releases import xml_elements

pytestmark = pytest.mark.integration

MARK = "only-in-the-request"
PADDING = "x" * LONG
VALID = f"NAME={MARK} CPU=1 MEMORY=1"
TENANT = "tenant:a-long-password"

CASES = {
    "a template that does not parse": (ONEADMIN, 0, f'NOTE="{MARK}"\n='),
    "a long one": (ONEADMIN, 0, f'NOTE="{MARK}{PADDING}"\n='),
    "broken XML": (ONEADMIN, 0, f"<TEMPLATE><NOTE>{MARK}</TEMPLATE>"),
    "wrong values": (ONEADMIN, 0, f"NAME={MARK} CPU=x MEMORY=x SIZE=x DISK=[IMAGE={MARK}]"),
    "a change that the log rejects": (ONEADMIN, 0, f"{VALID} NIC=[NETWORK_ID=0]"),
    "no such object": (ONEADMIN, 9999, f"NAME={MARK}"),
    "a tenant, with quotas and few rights": (TENANT, 0, VALID),
    "a wrong type": (ONEADMIN, MARK, 0),
}
"""The session, each number and each text of a call."""


class Filler(xml_elements.Zone):
    """Creates an object of most kinds. No controller runs, so it waits for none."""

    def call(self, method, *arguments):
        done, answer, *_ = getattr(self._client, f"one.{method}")(ONEADMIN, *arguments)
        if not done:
            raise xml_elements.Refused(answer)
        return answer

    def _do(self, method, words):
        return None if method == "wait" else super()._do(method, words)


def fill(port):
    with xmlrpc.client.ServerProxy(f"http://127.0.0.1:{port}/RPC2") as client:
        zone = Filler(client)
        zone.fill()
        zone.call("user.allocate", *TENANT.split(":"), "core")
        zone.call("vm.allocate", "CPU=1 MEMORY=64", True)


def build_request(method, session, number, text):
    """Return a call of ``method``, whose texts have its name after the mark."""
    values = {Type.STRING: text, Type.BOOLEAN: False, Type.INTEGERS: [number]}
    parameters = [values.get(parameter.type, number) for parameter in method.parameters]
    request = xmlrpc.client.dumps((session, *parameters), method.name)
    return request.replace(MARK, f"{MARK}-{method.name}-").encode()


def requests_in_cycles():
    """Collect the garbage, and return the methods whose request or text it refers to."""
    gc.set_debug(gc.DEBUG_SAVEALL)
    gc.collect()
    gc.set_debug(0)
    texts = [it for it in gc.get_referents(*gc.garbage) if type(it) in (str, bytes)]
    gc.garbage.clear()
    gc.collect()
    return set(re.findall(rf"(?:{MARK}-|<methodName>)([a-z._]+)", str(texts)))


@pytest.fixture
def without_collections():
    gc.disable()
    yield
    gc.enable()


@pytest.mark.usefixtures("without_collections")
async def test_no_failing_call_leaves_a_cycle_that_holds_its_request(server, database, monkeypatch):
    await asyncio.to_thread(fill, server.port)
    requests_in_cycles()

    async def reject(*_):
        raise Rejected("a duplicate key")

    async def leaks(methods, *values):
        server.calls.clear()
        for method in methods:
            work = Work(server.changes.services.turns.account(method.name))
            envelope = Envelope(build_request(method, *values), work)
            if isinstance(answer := await server.internals.dispatcher.answer(envelope), bytes):
                assert b"see the log of this server" not in answer
            else:
                answer.close()
        await asyncio.sleep(0)
        failed = {name for name, outcome, _ in server.calls if outcome != "success"}
        assert len(failed) > len(methods) / 2
        return sorted(failed & requests_in_cycles())

    monkeypatch.setattr(database, "_replicate", reject)  # So every write fails.
    registry = all_methods()
    methods = [registry.get(name) for name in registry.names() if name.startswith("one.")]
    found = {case: await leaks(methods, *values) for case, values in CASES.items()}
    # Wrong passwords are slowed down, and the method plays no part in their refusal.
    found["a wrong password"] = await leaks(methods[:1], f"tenant:{MARK}", 0, MARK)
    assert {case: names for case, names in found.items() if names} == {}
