"""On real servers, neither a guesser nor a follower without one_key keeps a user out."""

import shutil
import threading
import xmlrpc.client
from contextlib import contextmanager

import pytest

from lab.processes import wait_until
from oned.api.logins.guesses import FREE
from oned.cli.server import local_zone
from oned.model.calls.failures import Code
from tests.oned.processes.local_zone import LocalZone

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

ANN = "ann:her-password"


def ask(server, session, method, *arguments):
    with xmlrpc.client.ServerProxy(server["endpoint"]) as proxy:
        return getattr(proxy.one, method)(session, *arguments)[:3]


def follower_of(zone):
    leader = zone.leader()
    return next(server for server in zone.listed() if server["name"] != leader["name"])


@pytest.fixture
def zone(tmp_path):
    zone = LocalZone(tmp_path / "zone", 3)
    try:
        zone.up()
        assert ask(zone.leader(), zone.session, "user.allocate", *ANN.split(":"), "core", [])[0]
        yield zone
    finally:
        zone.down()


@contextmanager
def guesser(server):
    """Guess ann's password at a server, which pauses between guesses when the block begins."""
    answers, stopping = [], threading.Event()

    def guess():
        while not stopping.is_set():
            answers.append(ask(server, f"ann:{len(answers)}", "user.info", -1))

    thread = threading.Thread(target=guess)
    thread.start()
    try:
        wait_until(lambda: len(answers) > FREE + 1, "slowed down")
        yield
    finally:
        stopping.set()
        thread.join()
    assert {code for _, _, code in answers} == {Code.AUTHENTICATION}


def test_a_password_works_behind_its_guessers_address_after_a_failover(zone):
    assert ask(zone.leader(), ANN, "user.info", -1)[0]
    zone.kill(former := zone.leader())
    leader = zone.leader()
    (follower,) = (it for it in zone.listed() if it["name"] not in (leader["name"], former["name"]))
    with guesser(leader):
        assert ask(leader, ANN, "user.passwd", 2, "her-next-password")[0]
        # The leader has never seen this password, and takes the follower's word for it.
        wait_until(lambda: ask(follower, "ann:her-next-password", "user.info", -1)[0], "replicated")
        assert ask(follower, "ann:her-next-password", "user.update", 2, "A=1", 1)[0]


def test_a_follower_without_the_key_calls_no_token_wrong(zone, tmp_path, monkeypatch):
    tokens = [
        ask(zone.leader(), ANN, "user.login", "ann", text, 3600)[1] for text in ("", "own-word")
    ]
    zone.kill(follower := follower_of(zone))
    servers = local_zone.LocalZone(zone.directory)
    servers.load()
    # A server finds its key beside one_auth.
    alone = shutil.copy(servers.auth_file, tmp_path / "one_auth")
    monkeypatch.setattr(local_zone.LocalZone, "auth_file", alone)
    servers.start(follower["name"])
    servers.save()
    wait_until(lambda: (zone.status(follower) or {}).get("serving"), "serving")
    wait_until(lambda: zone.status(follower)["credentials"] == "protected", "caught up")

    for token in tokens * 2 * FREE:
        assert ask(follower, f"ann:{token}", "user.info", -1)[0]
    assert ask(follower, f"ann:{tokens[0]}", "user.update", 2, "A=1", 1)[0]
    assert ask(follower, "ann:wrong", "user.info", -1)[2] == Code.AUTHENTICATION
    _, text, code = ask(follower, f"ann:{tokens[0]}", "zone.raftstatus")
    assert (code, "lacks the zone's file one_key" in text) == (Code.INTERNAL, True)
