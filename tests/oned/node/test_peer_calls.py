"""Typed calls between real nodes, over TLS on loopback."""

import asyncio
from dataclasses import replace

import pytest
from structlog.testing import capture_logs

from oned.api.auditor import Auditor
from oned.api.oidc_logins import RECORD_SIGN_ON, ProviderLogins
from oned.api.peer_calls import Cause, Destination, PeerFailure, Procedure
from oned.base.errors import Busy, OutcomeUnknown
from oned.model.audit.records import RECORDS
from oned.model.calls.failures import Code, Failure, FailureKind
from oned.net.tcp import TcpState
from oned.node import call_channel
from oned.resources.accounts.provider_users import Person
from tests.oned.node.zone_of_nodes import until
from tests.oned.node.zone_with_api import running_zone_with_api

pytestmark = pytest.mark.usefixtures("virtual_time")

READ = Procedure("read", str, str, writes=False)
WRITE = Procedure("write", str, str, writes=True)
LEADER, CALLER, THIRD = "server-0", "server-1", "server-2"
NOT_RUN = (Cause.NOT_RUN, FailureKind.TRANSIENT)
UNKNOWN = (Cause.UNAVAILABLE, FailureKind.UNKNOWN)


class Calls:
    """Serves both procedures everywhere. A request that begins with "wait" waits for ``gate``."""

    def __init__(self, zone):
        self.zone = zone
        self.gate = asyncio.Event()
        self.error = None
        self.started = []
        self.cancelled = []
        self.finished = []
        for api in zone.apis.values():
            for procedure in (READ, WRITE):
                api.peer_calls.serve(procedure, self._handle)
        self.peer_calls = zone.apis[CALLER].peer_calls
        self.to_leader = zone.apis[CALLER].internals.dispatcher.leader.call

    async def _handle(self, request, address):
        self.started.append(request)
        if self.error:
            raise self.error
        try:
            if request.startswith("wait"):
                await self.gate.wait()
        except asyncio.CancelledError:
            self.cancelled.append(request)
            raise
        self.finished.append(request)
        return 2 * request + address

    def to(self, name, procedure=WRITE, request="a", **options):
        member = self.zone.nodes[CALLER].configuration().named(name)
        return self.peer_calls.call(Destination(member, **options), procedure, request)

    async def begin(self, procedure):
        """Return the task of a call whose handler waits on the leader."""
        request = f"wait {procedure.name}"
        task = asyncio.create_task(self.to_leader(procedure, request))
        await until(lambda: request in self.started)
        return task

    def links(self, at, to):
        return [link for link in self.zone.peers[at].greeted() if link.name == to]


@pytest.fixture
async def calls(tmp_path):
    async with running_zone_with_api(tmp_path) as zone:
        await until(lambda: all(len(peers.greeted()) == 4 for peers in zone.peers.values()))
        yield (calls := Calls(zone))
        calls.gate.set()


async def failure_of(call):
    with pytest.raises(PeerFailure) as raised:
        await call
    return raised.value.cause, raised.value.kind


async def test_concurrent_calls_get_their_own_replies_up_to_the_size_limit(calls):
    requests = [f"é{number}" * number**2 for number in range(100)]
    replies = await asyncio.gather(
        *(calls.to_leader(READ, text, address="::1") for text in requests)
    )
    assert replies == [f"{2 * text}::1" for text in requests]
    half = "x" * (call_channel.DATA_BYTES // 2)
    for request, kind in ((2 * half, FailureKind.REFUSED), (half, FailureKind.UNKNOWN)):
        assert await failure_of(calls.to_leader(WRITE, request)) == (Cause.FAILED, kind)


async def test_every_failure_has_one_form(calls):
    calls.error = Failure(Code.LOCKED, "text", attribute="NAME", reason="why")
    with pytest.raises(PeerFailure) as raised:
        await calls.to_leader(WRITE, "a")
    assert vars(raised.value) == vars(calls.error) | {"cause": Cause.FAILED}
    calls.error = OutcomeUnknown("deposed")
    assert await failure_of(calls.to_leader(WRITE, "b")) == UNKNOWN
    calls.error = KeyError("a bug")
    with capture_logs() as lines:
        assert await failure_of(calls.to_leader(WRITE, "c")) == (Cause.FAILED, FailureKind.UNKNOWN)
    assert "write" in [line.get("procedure") for line in lines]
    assert await failure_of(calls.to_leader(WRITE, 7)) == (Cause.FAILED, FailureKind.REFUSED)
    with pytest.raises(PeerFailure, match="does not serve newer"):
        await calls.to_leader(replace(WRITE, name="newer"), "d")
    assert calls.started == ["a", "b", "c"]


@pytest.mark.parametrize("end", ["caller leaves", "timeout", "connection closes"])
async def test_an_abandoned_read_is_cancelled_and_a_write_runs_once(calls, end):
    seconds = 0.2 if end == "timeout" else 60
    write = await calls.begin(replace(WRITE, seconds=seconds))
    read = await calls.begin(replace(READ, seconds=seconds))
    if end == "connection closes":
        for link in calls.links(LEADER, CALLER):
            await link.close()
    if end == "caller leaves":
        write.cancel()
        read.cancel()
    else:
        assert await failure_of(write) == UNKNOWN
        assert await failure_of(read) == (Cause.UNAVAILABLE, FailureKind.TRANSIENT)
    assert await until(lambda: calls.cancelled) == ["wait read"]
    calls.gate.set()
    assert await calls.to_leader(READ, "a") == "aa"
    assert calls.finished == ["wait write", "a"]


@pytest.mark.parametrize("successor", [1, 2])
async def test_an_idempotent_call_leaves_a_former_leader_that_does_not_answer(calls, successor):
    write = await calls.begin(replace(WRITE, seconds=90, is_idempotent=True))
    hanging, calls.gate = calls.gate, asyncio.Event()
    calls.gate.set()
    assert await calls.zone.nodes[LEADER].transfer_leadership(successor)
    async with asyncio.timeout(10):
        assert await write == 2 * "wait write"
    assert (len(calls.started), len(calls.finished)) == (2, 1)
    hanging.set()


async def test_a_former_leader_answers_its_calls_and_takes_no_new_ones(calls):
    leader = calls.zone.nodes[LEADER]
    first_term = leader.term
    write = await calls.begin(WRITE)
    assert await leader.transfer_leadership(2)
    assert await calls.to_leader(WRITE, "b") == "bb"
    assert await failure_of(calls.to(LEADER, term=leader.term)) == NOT_RUN
    assert await failure_of(calls.to(THIRD, term=first_term)) == NOT_RUN
    await asyncio.sleep(0.5)  # A dead machine would be given up by now.
    calls.gate.set()
    assert await write == 2 * "wait write"
    assert calls.started == ["wait write", "b"]


async def test_a_call_to_a_dead_machine_ends_with_the_election_and_is_not_repeated(calls):
    write = await calls.begin(replace(WRITE, seconds=3600))
    assert await calls.zone.nodes[LEADER].transfer_leadership(2)
    for link in calls.links(CALLER, LEADER):
        link.observe = lambda: TcpState(0, silence=9, is_owed=True, round_trip=0, deviation=0)
    assert await failure_of(asyncio.wait_for(write, 30)) == UNKNOWN
    assert calls.started == ["wait write"]


async def test_abandoned_writes_count_towards_the_limit(calls, monkeypatch):
    monkeypatch.setattr(call_channel, "CALLS_MAX", 1)
    write = await calls.begin(WRITE)
    assert await failure_of(calls.to(LEADER)) == NOT_RUN
    write.cancel()
    await asyncio.wait([write])
    assert await failure_of(calls.to(LEADER)) == NOT_RUN
    calls.gate.set()
    assert await calls.to(LEADER) == "aa"


async def test_a_foreign_or_disconnected_peer_gets_no_call(calls, monkeypatch):
    for name, claimant in ((THIRD, CALLER), (CALLER, THIRD)):
        events = calls.zone.nodes[claimant].peer_events

        def hello(to, name=name, honest=events.hello):
            return replace(honest(to), server_id=77) if to == name else honest(to)

        with monkeypatch.context() as patch:
            patch.setattr(events, "hello", hello)
            calls.zone.peers[claimant].greet_again()
            links = calls.links(name, claimant)
            await until(lambda links=links: all(link.hello.server_id == 77 for link in links))
            assert await failure_of(calls.to(THIRD)) == NOT_RUN
        calls.zone.peers[claimant].greet_again()
    await calls.zone.stop(THIRD)
    await until(lambda: not calls.links(CALLER, THIRD))
    assert await failure_of(calls.to(THIRD)) == NOT_RUN
    assert calls.started == []


async def test_a_peer_is_not_called_on_its_api_port(tmp_path, monkeypatch):
    monkeypatch.delattr("oned.api.forwarding.Forwarder.forward")
    async with running_zone_with_api(tmp_path, servers=2) as zone:
        auditors = {name: Auditor(api.internals.dispatcher) for name, api in zone.apis.items()}
        services = zone.apis[CALLER].internals.services
        await services.freshness.confirm()
        services.audit.login("oneadmin", "192.0.2.1", via="api", error="AUTHENTICATION")
        await auditors[CALLER].store_notes()
        records = RECORDS.find(zone.nodes[LEADER].reader)
        assert sum("192.0.2.1" in record.details for record in records) == 1


async def test_a_sign_on_is_retried_until_the_leader_decides(tmp_path, monkeypatch):
    monkeypatch.setattr(ProviderLogins, "sign", lambda *_: "signature")  # They have no one_key.
    errors = [Busy(), OutcomeUnknown(), Failure(Code.AUTHENTICATION, "disabled"), Busy()]

    async def fail(_sign_on, _address):
        raise errors.pop(0)

    async with running_zone_with_api(tmp_path, servers=2) as zone:
        zone.apis[LEADER].peer_calls.serve(RECORD_SIGN_ON, fail)
        with pytest.raises(Failure, match="disabled"):
            await zone.apis[CALLER].provider_logins.record(Person("a#b", "carol", {1}), "attempt")
    assert len(errors) == 1


async def test_a_peer_that_cannot_read_calls_is_refused(calls, monkeypatch):
    events = calls.zone.nodes[THIRD].peer_events

    def hello(to, honest=events.hello):
        return replace(honest(to), supports=tuple({*honest(to).supports} - {"calls"}))

    monkeypatch.setattr(events, "hello", hello)
    with capture_logs() as logged:
        for link in calls.links(THIRD, CALLER):
            await link.close()
        await until(lambda: f"{THIRD} runs a release that is too old" in str(logged))
    assert await failure_of(calls.to(THIRD)) == NOT_RUN
    assert calls.started == []
