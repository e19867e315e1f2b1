"""A wrong clock, here or at the CA, replaces no working certificate."""

import time
from datetime import UTC, datetime, timedelta

import pytest

from oned.base.errors import JoinError
from oned.config import Environment, parse_config
from oned.fitness.clocks import Memory
from oned.net import pki
from oned.net.pki import issuing
from oned.server.enrolment import messages, renewal
from oned.storage import clock_file

AHEAD = timedelta(days=400)


class Machine:
    """A server with its certificate, and the CA that signs whatever it asks for."""

    def __init__(self, home):
        self.authority = pki.create_authority(home / "ca")
        text = f'FEDERATION = [ SERVER_ID = "AUTO" ]\nPEER = [ DIRECTORY = "{home}/peers" ]'
        self.config = parse_config(text, path=home / "oned.conf")
        self.environment = Environment("a", "", "", "", var=home)
        self.issue()
        pki.issue_api(self.authority, hosts=["a"], directory=home / "tls")

    def issue(self):
        pki.issue_server(self.authority, "a", hosts=(), directory=self.config.peer.directory)

    def authorities(self):
        return self.authority.issuing_first_pem

    def certify(self, question):
        key = pki.requested_key(question.request)
        text = pki.sign_server(self.authority, "a", hosts=(), key=key)
        return messages.Certified(text.decode(), "")

    def renew(self, now=None):
        return renewal.renew(self.config, self.environment, self, now)

    def files(self):
        return {it.name: it.read_bytes() for it in self.config.peer.directory.iterdir()}


@pytest.fixture
def machine(tmp_path):
    return Machine(tmp_path)


def issue_ahead(patch):
    begin = datetime.now(UTC) + AHEAD
    patch.setattr(issuing, "validity", lambda days: (begin, begin + timedelta(days=days)))


def test_a_certificate_that_is_not_valid_yet_replaces_none(machine, monkeypatch):
    before = machine.files()
    issue_ahead(monkeypatch)
    with pytest.raises(JoinError, match="check the clock of the CA's server"):
        machine.renew(datetime.now(UTC) + 2 * AHEAD)
    assert machine.files() == before


def test_a_certificate_that_is_not_valid_yet_is_renewed(machine, monkeypatch):
    with monkeypatch.context() as patch:
        issue_ahead(patch)
        machine.issue()
    assert [len(machine.renew()) for _ in range(2)] == [1, 0]


def test_nothing_is_renewed_by_a_clock_that_the_server_does_not_go_by(machine):
    database, now = machine.environment.var / "one.db", time.time()
    former = now - AHEAD.total_seconds()
    clock_file.write(database, Memory(now, former, former, former))
    with pytest.raises(JoinError, match="differs from the zone's time"):
        machine.renew()
    clock_file.write(database, Memory(now + AHEAD.total_seconds(), now, now, now))
    assert machine.renew() == [], "it has been corrected since"
    clock_file.write(database, Memory(former, former, former, former))
    assert machine.renew() == [], "the server has long been stopped"
