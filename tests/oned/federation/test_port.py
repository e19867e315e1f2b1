"""The federation's port, with real TLS on loopback."""

import asyncio
from contextlib import AsyncExitStack

import msgspec
import pytest

from lab.processes import free_ports
from oned.federation.port import client, server, wire
from oned.model.calls.failures import action_error
from oned.model.federation.joining import Application, Token
from oned.model.federation.membership import ZONES_MAX, Epoch, MemberZone
from oned.model.federation.messages import (
    Admission,
    Applicant,
    Done,
    Leave,
    LinkError,
    Probe,
    Pull,
    Untrusted,
)
from oned.model.federation.successions import KEPT_MAX
from oned.model.pools.encryption import AttributeCipher
from oned.resources.federation import certificates

CIPHER = AttributeCipher("k" * 32)
SECRET = "5e" * 16


class Zone:
    def __init__(self, zone_id: int, ports: list[int]) -> None:
        self.credentials = credentials = certificates.create(f"seed {zone_id}", CIPHER)
        self.chain = certificates.chain(credentials, CIPHER)
        self.fingerprint = certificates.fingerprint(credentials.certificate)
        self.addresses = tuple(f"127.0.0.1:{port}" for port in ports)
        self.member = MemberZone(zone_id, 0, credentials.certificate, " ".join(self.addresses))


class Site(AsyncExitStack):
    """A master with two addresses, which answers with the caller's ID and holds back pulls."""

    async def __aenter__(self):
        self.ports = list(free_ports(2))
        self.master, self.slave, self.stranger = (Zone(it, self.ports) for it in (0, 100, 101))
        self.epoch = Epoch(
            federation="f", number=1, promotions=0, master=self.master.member, branch="b"
        )
        self.seen, self.is_pulled, self.may_answer = [], asyncio.Event(), asyncio.Event()
        self.server = server.Server(self.handle, self.admit, self.introduce)
        self.trust(self.slave)
        await self.server.start("127.0.0.1", self.ports[1])
        self.push_async_callback(self.server.stop)
        self.callback(self.may_answer.set)
        self.session = await self.enter_async_context(client.open_session())
        return self

    def trust(self, *zones):
        self.server.trust(self.master.chain, [it.member for it in (self.master, *zones)])

    async def handle(self, zone_id, request):
        self.seen.append(type(request))
        if isinstance(request, Pull):
            self.is_pulled.set()
            await self.may_answer.wait()
        if isinstance(request, Leave):
            self.trust()
        return Done(epoch=self.epoch, head=zone_id)

    async def admit(self, application):
        self.seen.append(application.applicant.secret)
        if application.password != "right":
            raise action_error("No")
        return Admission(zone_id=100, name="east", endpoint="", epoch=self.epoch)

    async def introduce(self, heard):
        self.seen.append(heard)
        return heard * 2

    def link(self, own, to=None):
        return client.ZoneLink(self.session, (to or self.master).member, own.chain, own.fingerprint)

    async def apply(self, master, password="right"):
        applicant = Applicant(secret=SECRET, certificate="", addresses=(), endpoint="")
        token = Token(SECRET, master.fingerprint, master.addresses)
        return await client.apply(self.session, token, Application(applicant, password))


@pytest.fixture
async def site():
    async with Site() as site:
        yield site


async def failure(call) -> tuple[str, bool]:
    with pytest.raises(LinkError) as caught:
        await call
    return str(caught.value), caught.value.may_have_run


async def test_a_member_is_known_by_its_certificate_and_follows_the_leader(site):
    link, probe = site.link(site.slave), Probe(epoch=site.epoch)
    replies = await asyncio.gather(*(link.call(probe) for _ in range(5)))
    assert [it.head for it in replies] == [100] * 5
    await site.server.stop()
    text, may_have_run = await failure(link.call(probe))
    assert (text.count("no leader listens there"), may_have_run) == (2, False)
    await site.server.start("127.0.0.1", site.ports[0])
    assert (await link.call(probe)).head == 100
    assert site.seen == [Probe] * 6


async def test_neither_end_accepts_a_foreign_certificate(site):
    probe = Probe(epoch=site.epoch)
    for link, said in (
        (site.link(site.stranger), "not a member"),
        (site.link(site.slave, to=site.stranger), "a foreign certificate"),
    ):
        text, may_have_run = await failure(link.call(probe))
        assert (said in text, may_have_run) == (True, False)
    site.stranger.fingerprint = site.slave.fingerprint
    assert "connection was lost" in (await failure(site.link(site.stranger).call(probe)))[0]
    assert site.seen == []


async def test_an_expelled_zone_loses_its_open_connection(site):
    link = site.link(site.slave)
    pull = asyncio.create_task(link.call(Pull(epoch=site.epoch, cursor=None)))
    await site.is_pulled.wait()
    site.trust()
    assert (await failure(pull))[1] is True
    assert "not a member" in (await failure(link.call(Probe(epoch=site.epoch))))[0]
    assert site.seen == [Pull]


async def test_a_new_key_ends_open_connections_and_is_told_without_trust(site):
    link, former = site.link(site.slave), site.master
    pull = asyncio.create_task(link.call(Pull(epoch=site.epoch, cursor=None)))
    await site.is_pulled.wait()
    site.master = Zone(1, site.ports)
    site.trust(site.slave)
    assert (await failure(pull))[1] is True
    for refused in (link, site.link(site.stranger)):
        with pytest.raises(Untrusted):
            await refused.call(Probe(epoch=site.epoch))
    known = (certificates.succession(former.credentials, site.master.member.certificate, CIPHER),)
    assert await link.introduce(known) == [known * 2]
    assert site.seen == [Pull, known]


def test_all_successions_that_a_zone_keeps_fit_one_exchange():
    own = certificates.create("seed", CIPHER)
    most = (certificates.succession(own, own.certificate, CIPHER),) * KEPT_MAX * (ZONES_MAX + 1)
    assert len(msgspec.msgpack.encode(most)) < wire.SUCCESSIONS_BYTES


async def test_a_zone_that_leaves_gets_that_answer_and_no_other(site):
    link = site.link(site.slave)
    assert (await link.call(Leave(epoch=site.epoch))).head == 100
    assert "not a member" in (await failure(link.call(Probe(epoch=site.epoch))))[0]


async def test_a_secret_goes_only_to_the_tokens_master(site):
    text, _ = await failure(site.apply(site.stranger))
    assert "a foreign certificate" in text
    assert "If the master has replaced its key since, create a new token" in text
    assert site.seen == []
    assert await failure(site.apply(site.master, "wrong")) == (
        f"{site.master.addresses[1]}: No",
        False,
    )
    assert (await site.apply(site.master)).zone_id == 100


@pytest.mark.parametrize(
    ("path", "body", "status"),
    [
        (wire.CALL, b"", 403),
        (wire.JOIN, msgspec.msgpack.encode([1]), 400),
        (wire.JOIN, bytes(wire.JOIN_BYTES + 1), 413),
        (wire.SUCCESSIONS, msgspec.msgpack.encode([1]), 400),
        (wire.SUCCESSIONS, bytes(wire.SUCCESSIONS_BYTES + 1), 413),
        ("/RPC2", b"", 404),
    ],
    ids=["no certificate", "malformed", "too long", "no successions", "too many", "another path"],
)
async def test_bad_requests_reach_no_handler(site, path, body, status):
    context = wire.client_context(None, site.master.member.certificate)
    url = f"https://{site.master.addresses[1]}{path}"
    async with site.session.post(url, data=body, ssl=context) as response:
        assert (response.status, site.seen) == (status, [])


def test_a_token_is_one_word_and_no_part_of_it_is_one():
    token = Token(SECRET, "ab" * 32, ("[2001:db8::1]:2638", "one.example.org:443"))
    text = str(token)
    assert (Token.parse(f" {text}\n"), len(text.split())) == (token, 1)
    assert SECRET not in repr(token)
    for wrong in (*(text[:end] for end in range(len(text))), text[1:], f"{text}é"):
        with pytest.raises(ValueError, match=r"."):
            Token.parse(wrong)


def test_a_certificate_follows_from_its_seed_and_needs_the_zones_key():
    own = certificates.create("seed", CIPHER)
    assert own == certificates.create("seed", CIPHER) != certificates.create("other", CIPHER)
    assert certificates.chain(own, AttributeCipher("x" * 32)) is None
    texts = (own.certificate, own.certificate * 2, own.certificate[:-40], "")
    assert [certificates.is_valid(it) for it in texts] == [True, False, False, False]
