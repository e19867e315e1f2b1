"""Whom the CA's port takes back without a valid certificate, and which CA a server trusts."""

import asyncio
import shutil
from contextlib import closing
from datetime import UTC, datetime, timedelta

import pytest
from aiohttp import web

from oned.base.errors import JoinError, PeerError
from oned.cli.server import rotating
from oned.config import Environment, parse_config
from oned.net import pki, tls
from oned.net.pki import issuing
from oned.net.pki.files import load_key
from oned.raft.types import Configuration, Member
from oned.server.enrolment import issuer, messages, renewal
from oned.server.enrolment.calls import Address
from oned.server.enrolment.zone import Zone
from oned.storage.bootstrap import bootstrap_change
from oned.storage.store import Store

REFUSED = "no member of the zone, or its key is not the latest"


def member_config(peers):
    """Return the settings of a member whose files are all below ``peers``."""
    text = f'FEDERATION = [ SERVER_ID = "AUTO" ]\nPEER = [ DIRECTORY = "{peers}" ]'
    return parse_config(text, path=peers / "oned.conf")


class Site:
    """The CA on server a, and the files of server b."""

    def __init__(self, home):
        self.home, self.ca, self.peers, self.port = home, home / "ca", home / "peers", 0
        self.authority = pki.create_authority(self.ca)
        pki.issue_server(self.authority, "b", hosts=(), directory=self.peers)
        self.set_members(a=0, b=1)

    def set_members(self, **ids):
        members = tuple(
            Member(oid, name, "http://127.0.0.1/", "127.0.0.1:1", voter=True)
            for name, oid in ids.items()
        )
        for path in self.home.glob("one.db*"):
            path.unlink()
        logins = {"oneadmin": ("oneadmin", "secret"), "serveradmin_password": "secret"}
        with closing(Store(self.home / "one.db")) as store:
            store.bootstrap(
                bootstrap_change(**logins, zone_endpoint="", server=members[0], now=1),
                zone_uuid=self.authority.zone_uuid,
                server_id=0,
                configuration=Configuration(members),
            )

    def source(self, peers, vouched=""):
        return renewal.There(Address("127.0.0.1", self.port), peers, "b", vouched)

    async def renew(self, peers=None, vouched=""):
        peers = peers or self.peers
        config = member_config(peers)
        environment = Environment("b", "", "", "", var=peers)
        renewed = await asyncio.to_thread(
            renewal.renew, config, environment, self.source(peers, vouched)
        )
        tls.load_peer(peers, "b")
        return renewed

    def expire(self):
        end, key = datetime.now(UTC) - timedelta(days=1), load_key(self.peers / "b.key")
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(issuing, "validity", lambda days: (end - timedelta(days=days), end))
            text = pki.sign_server(self.authority, "b", hosts=(), key=key.public_key())
        (self.peers / "b.crt").write_bytes(text)


@pytest.fixture
async def site(tmp_path):
    site = Site(tmp_path)
    files = (site.ca / "ca.crt", site.ca / "ca.key")
    certificates = tls.Certificates("ca", files, lambda: tls.load_issuer(site.ca))
    zone = Zone(member_config(tmp_path), Environment("a", "", "", "", var=tmp_path), site.ca)
    runner = web.AppRunner(issuer.Issuer(zone, reload=certificates.look).application())
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0, ssl_context=certificates.server).start()
    site.port = runner.addresses[0][1]
    assert await site.renew() == [site.peers / "tls/tls.crt"]
    yield site
    await runner.cleanup()


async def test_the_latest_key_returns_once_and_an_older_one_never(site):
    site.expire()
    old_disk = shutil.copytree(site.peers, site.home / "old")
    assert await site.renew()
    with pytest.raises(JoinError, match=REFUSED):
        await site.renew(old_disk)


@pytest.mark.parametrize("members", [{}, {"b": 2}], ids=["removed", "its name is reused"])
async def test_a_removed_server_does_not_return(site, members):
    site.expire()
    site.set_members(a=0, **members)
    with pytest.raises(JoinError, match=REFUSED):
        await site.renew()


async def test_a_lost_answer_locks_no_server_out(site):
    question = messages.CertificateRequest(pki.create_request(pki.create_key()))
    await asyncio.to_thread(site.source(site.peers).certify, question)
    site.expire()
    assert await site.renew()


async def test_a_crash_between_key_and_certificate_is_repaired(site):
    before = (site.peers / "b.crt").read_bytes()
    site.expire()
    await site.renew()
    (site.peers / "b.crt").write_bytes(before)
    assert await site.renew()


@pytest.mark.parametrize("stages", [2, 3, 6])
async def test_a_server_follows_the_rotations_that_it_missed(site, stages):
    for _ in range(stages):
        rotating.rotate(site.ca, None)
    assert await site.renew()
    assert set(pki.read_authorities(site.peers / "ca.crt")) == set(
        pki.load_authority(site.ca).trusted
    )


async def test_a_ca_that_the_former_did_not_sign_needs_the_administrators_word(site):
    lost = site.peers / "ca.crt"
    with pytest.raises(PeerError, match="exists"):
        rotating.rotate(site.ca, lost)
    (site.ca / "ca.key").unlink()
    rotating.rotate(site.ca, lost)
    for _ in range(5):  # It then has a succession, but none from a CA that the server knows.
        rotating.rotate(site.ca, None)
    for vouched in ("", "0" * 64):
        with pytest.raises(JoinError, match="--trust"):
            await site.renew(vouched=vouched)
    assert pki.read_authorities(lost) == (site.authority.certificate,)
    assert await site.renew(vouched=pki.fingerprint(pki.load_authority(site.ca).certificate))
