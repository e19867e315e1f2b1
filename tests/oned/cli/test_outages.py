"""Commands that wait out a failover go by a failure's kind."""

import socket
from xmlrpc.client import Fault

import pytest

from oned.cli import programs
from oned.cli.client import ApiError, Client, ClientError
from oned.cli.toolkit import outages
from oned.cli.toolkit.retry import Servers
from oned.cli.toolkit.session import Session

NO_LEADER = "[one.x] Cannot process request, no leader found"
DISABLED = "[one.x] Cannot process request, zone disabled"


@pytest.fixture
def client(front_end, monkeypatch):
    monkeypatch.setattr(outages, "POLL_SECONDS", 0)
    return Client(front_end.endpoint, "oneadmin:secret")


def through_outages(client):
    return outages.through_outages(lambda: client.call("one.x"))


def on_servers_in_turn(client):
    return Servers(Session(lambda: client), print).retry(lambda server: server.call("one.x"))


@pytest.fixture(params=[through_outages, on_servers_in_turn])
def repeated_call(request, client):
    return lambda: request.param(client)


@pytest.mark.parametrize(
    ("text", "stated", "is_repeated"),
    [
        ("[one.x] Any words", "transient", True),
        ("[one.x] Any words", "unknown", True),
        (NO_LEADER, "refused", False),
        (NO_LEADER, None, True),
        (DISABLED, None, False),
        ("[one.x] NAME is already taken", None, False),
    ],
)
def test_only_an_outage_is_waited_out(
    front_end, repeated_call, refusal, *, text, stated, is_repeated
):
    answers = iter([refusal(text), 7])
    front_end.answers["one.x"] = lambda: next(answers)
    front_end.headers = {"X-One-Failure": stated} if stated else {}
    if is_repeated:
        assert repeated_call() == 7
    else:
        with pytest.raises(ApiError):
            repeated_call()


def test_the_user_is_told_once_why_a_command_waits(front_end, client, refusal, capsys):
    answers = iter([refusal(NO_LEADER), refusal(NO_LEADER), 7])
    front_end.answers["one.x"] = lambda: next(answers)
    assert through_outages(client) == 7
    assert capsys.readouterr() == ("", f"Retrying for up to 120 s: {NO_LEADER}\n")


def error_of(client, *parameters):
    with pytest.raises(ClientError) as caught:
        client.call("one.x", *parameters)
    return caught.value


def test_the_attribute_reaches_the_caller(front_end, client, refusal):
    front_end.answers["one.x"] = refusal("[one.x] It is too large")
    front_end.headers = {"X-One-Failure": "refused", "X-One-Attribute": "DISK/GR%C3%96SSE"}
    assert error_of(client).attribute == "DISK/GRÖSSE"


def test_errors_that_are_no_failures_have_a_kind_too(front_end, client):
    assert error_of(client).kind == "refused"  # no such method
    assert error_of(client, "\x00").kind == "refused"
    front_end.answers["one.x"] = Fault(-501, "Parameter 1 is a string")
    assert error_of(client).kind == "refused"
    front_end.raw = b"<methodResponse><par"
    assert error_of(client).kind == "unknown"
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        nobody = client.at(f"http://127.0.0.1:{closed.getsockname()[1]}", timeout_seconds=5)
        assert error_of(nobody).kind == "transient"


@pytest.mark.parametrize(
    ("headers", "kind"),
    [
        ({}, "unknown"),
        ({"X-One-Not-Run": "1"}, "transient"),
        ({"X-One-Failure": "refused"}, "refused"),
    ],
    ids=["a proxy", "an older server", "a server"],
)
def test_only_a_server_knows_that_a_call_behind_http_503_did_not_run(
    front_end, client, headers, kind
):
    front_end.raw, front_end.headers = b"", headers
    assert error_of(client).kind == kind


def test_a_check_at_a_server_that_cannot_answer_advises_another(front_end, refusal, run):
    front_end.answers["one.zone.raftstatus"] = refusal("[one.zone.raftstatus] Any words")
    for kind, is_advised in (("transient", True), ("refused", False)):
        front_end.headers = {"X-One-Failure": kind}
        result = run(programs.load("onezone"), "check", "--endpoint", front_end.endpoint)
        assert ("name another server with --endpoint" in result.err) is is_advised
