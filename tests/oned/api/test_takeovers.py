"""What a zone does when a host says that another zone has taken over."""

import asyncio
from types import SimpleNamespace

import pytest

from oned.controller import Controller, activator
from oned.controller.drivers.interface import TokenRejected, Unreachable
from oned.controller.witnesses import AskingDriver, Witnesses
from oned.model import activation, takeover
from oned.model.activation import Phase
from oned.model.tables.orders import SSH
from oned.resources.zone.restores import takeovers

A, B = "127.0.0.2", "127.0.0.3"
URL = "http://127.0.0.1:1/RPC2"
REFUSAL = {"history": "a.b", "endpoint": URL}


@pytest.fixture
def connect(server):
    """Connect to a host that refuses the zone with a text or a successor, or else accepts it."""

    async def run(host, refusal=""):
        async def answer(_host, _token):
            if refusal:
                successor = refusal if isinstance(refusal, dict) else None
                raise TokenRejected(f"{host}: {refusal}", successor=successor)

        driver = AskingDriver(
            Witnesses(None, server.changes, None), SimpleNamespace(connect=answer)
        )
        (found,) = await asyncio.gather(driver.connect(host, {"term": 1}), return_exceptions=True)
        assert isinstance(found, TokenRejected) if refusal else found is None

    return run


@pytest.fixture
async def hosts(one):
    for name in A, B:
        await one("host.allocate", name, "kvm", "kvm", -1)


def state(database):
    return activation.phase(database), takeover.is_reported(database)


async def test_the_only_host_makes_the_zone_inactive(connect, database, one):
    await one("host.allocate", A, "kvm", "kvm", -1)
    await connect(A, REFUSAL)
    assert state(database) == (Phase.INACTIVE, False)
    assert f"at {URL}" in activation.advice(database)


async def test_the_advice_follows_the_reason_code(connect, database, monkeypatch):
    monkeypatch.setattr(activation, "SUCCESSOR", "says it in other words")
    await connect(A, REFUSAL)
    assert "make it a standby of that zone" in activation.advice(database)


@pytest.mark.usefixtures("hosts")
async def test_one_of_several_hosts_needs_a_second(connect, database, typed):
    await connect(A, "The host obeys the leader of term 3, not of term 2")
    assert state(database) == (Phase.ACTIVE, False)
    await connect(A, REFUSAL)
    applied = database.applied
    await connect(A, REFUSAL)
    await connect(B)
    assert (state(database), database.applied) == ((Phase.ACTIVE, True), applied)
    assert f"restarts no VM: host {A} obeys" in (await typed("onezone", "show", 0))[1]
    await connect(B, REFUSAL)
    assert state(database) == (Phase.INACTIVE, False)


@pytest.mark.usefixtures("hosts")
@pytest.mark.parametrize(
    ("url", "answer", "is_confirmed"),
    [
        (URL, {"history": "a.b"}, True),
        (URL, {"history": "a.c"}, False),
        (URL, {"history": ""}, False),
        (URL, None, False),
        ("an unknown address", {"history": "a.b"}, False),
        ("file:///none", {"history": "a.b"}, False),
    ],
)
async def test_the_successor_confirms_it(connect, server, database, *, url, answer, is_confirmed):
    async def probe(endpoint):
        assert endpoint == URL
        return answer

    server.changes.ask = lambda _target, query, _uid: activator.survey(None, query, probe)
    await connect(A, REFUSAL | {"endpoint": url})
    await server.changes.decide(takeovers.ask_successor)
    assert state(database) == ((Phase.INACTIVE, False) if is_confirmed else (Phase.ACTIVE, True))


@pytest.mark.usefixtures("hosts")
async def test_the_host_or_an_administrator_clears_a_wrong_word(connect, database, typed):
    await connect(A, REFUSAL)
    await connect(A)
    assert state(database) == (Phase.ACTIVE, False)
    await connect(A, REFUSAL)
    assert f"host {A} obeys" in (await typed("onezone", "activate", 0, "--check"))[1]
    assert state(database) == (Phase.ACTIVE, True)
    assert "restarts VMs again" in (await typed("onezone", "activate", 0))[1]
    assert state(database) == (Phase.ACTIVE, False)


@pytest.mark.usefixtures("hosts")
async def test_a_new_leader_keeps_asking_the_successor(connect, server, database, monkeypatch):
    answers, is_settled = [{"history": "a.b"}, None, None], asyncio.Event()

    async def probe(_endpoint):
        return answers.pop()

    async def no_login(_host, _token):
        raise Unreachable("no route")

    def apply(change, apply_now=database.apply):
        apply_now(change)
        if not takeover.is_reported(database):
            is_settled.set()

    monkeypatch.setattr(activator, "CONFIRM_SECONDS", 0)
    await connect(A, REFUSAL)
    database.apply = apply
    leader = Controller(server.changes, {SSH: SimpleNamespace(connect=no_login)}, probe=probe)
    leader.leading(database.term)
    try:
        await asyncio.wait_for(is_settled.wait(), 30)
    finally:
        await leader.close()
    assert (state(database), answers) == ((Phase.INACTIVE, False), [])
