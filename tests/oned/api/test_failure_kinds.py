"""A failed reply states its kind and attribute in headers, on every way that it can take."""

import asyncio
import base64
import contextlib
import xmlrpc.client

import aiohttp
import pytest

from oned.api.server import ApiServer
from oned.base.errors import Busy, NotLeader, OutcomeUnknown, Rejected
from oned.model.accounts.users import User
from oned.model.calls.failures import Code, action_error, lost, transient
from oned.model.calls.registry import Parameter, Registry, Type
from oned.model.calls.replies import ATTRIBUTE_MAX
from oned.model.common import checks
from oned.model.tables.entry import Change
from oned.raft.types import Configuration, ServerId
from tests.oned.api.conftest import ONEADMIN, make_database, member

pytestmark = pytest.mark.integration

ODD_NAME = "DISK/größe\r\nX: y"
FAILURES = {
    "refused": lambda: action_error("It is too large", attribute="DISK/SIZE"),
    "odd": lambda: action_error("It is unknown", attribute=ODD_NAME),
    "long": lambda: action_error("It is unknown", attribute="A" * (ATTRIBUTE_MAX + 1)),
    "transient": lambda: transient("It is busy", Code.ACTION),
    "unknown": lambda: lost("it is gone", writes=True),
    "bug": ZeroDivisionError,
}
STATED = {
    "refused": ("refused", "DISK/SIZE"),
    "odd": ("refused", "DISK/gr%C3%B6%C3%9Fe%0D%0AX%3A%20y"),
    "long": ("refused", None),
    "transient": ("transient", None),
    "unknown": ("unknown", None),
    "bug": ("unknown", None),
}
WAYS = {
    "plain": {},
    "aiohttp": {"headers": {"X-Other": "1"}},
    "HTTP/1.0": {"version": aiohttp.HttpVersion10},
}


def failing_methods():
    def handler(build):
        def fail(_call, _template):
            with checks.within("DISK 0"):  # Rewording keeps the kind and the attribute.
                raise build()

        return fail

    registry, given = Registry(), Parameter("template", Type.STRING, "", is_template=True)
    for name, build in FAILURES.items():
        registry.write(f"one.test.{name}", handler(build), given, rights=(), summary="Fail")
    return registry


@contextlib.asynccontextmanager
async def serving(database, config, *, leader="", **options):
    api = ApiServer(database, config, **options)
    await api.start()
    if leader:
        database.members = Configuration((member(0), member(1, endpoint=leader)))
        database.follow(ServerId(1))
    try:
        yield f"http://127.0.0.1:{api.port}/RPC2"
    finally:
        await api.stop()


def call(method, *parameters, session=ONEADMIN):
    return xmlrpc.client.dumps((session, *parameters), method).encode()


async def stated(url, body, *, method="POST", **options):
    async with (
        aiohttp.ClientSession(**options) as http,
        http.request(method, url, data=body) as response,
    ):
        await response.read()
        return response.headers.get("X-One-Failure"), response.headers.get("X-One-Attribute")


@pytest.fixture
def url(server):
    return f"http://127.0.0.1:{server.port}/RPC2"


async def test_a_leader_and_its_follower_state_the_same(database, config):
    options = {"registry": failing_methods()}
    with contextlib.closing(make_database(member(0))) as copy:
        async with (
            serving(database, config, **options) as leader,
            serving(copy, config, leader=leader, **options) as follower,
        ):
            database.state = database.state._replace(term=copy.term)
            for url in (leader, follower):
                for way in WAYS.values():
                    found = {it: await stated(url, call(f"one.test.{it}"), **way) for it in STATED}
                    assert found == STATED, (url == leader, way)


async def test_a_success_states_nothing(url):
    assert await stated(url, call("one.group.allocate", "lab")) == (None, None)


@pytest.mark.parametrize(
    ("error", "kind"),
    [
        (NotLeader, "transient"),
        (Busy, "transient"),
        (OutcomeUnknown, "unknown"),
        (Rejected, "refused"),
    ],
)
async def test_a_change_that_is_not_committed(url, database, monkeypatch, error, kind):
    monkeypatch.setattr("oned.api.steps.route.SUCCESSOR_TIMEOUT_SECONDS", 0)
    database.error = error("")
    assert await stated(url, call("one.group.allocate", "lab")) == (kind, None)


async def test_a_disabled_zone_refuses(url, one):
    await one("zone.enable", 0, False)
    assert await stated(url, call("one.group.allocate", "lab")) == ("refused", None)
    basic = {"Authorization": f"Basic {base64.b64encode(ONEADMIN.encode()).decode()}"}
    upload = url.replace("RPC2", "upload")
    assert await stated(upload, None, method="GET", headers=basic) == ("refused", None)


async def test_what_is_no_valid_call_is_refused(url):
    long = "x" * 500_000
    for body in (
        b"<html>",
        call("one.nothing"),
        call("one.group.allocate", "lab", session="oneadmin:wrong"),
        call("one.group.allocate", long, session="oneadmin:wrong"),
    ):
        assert await stated(url, body) == ("refused", None), body[:200]
    assert await stated(url, None, method="GET") == ("refused", None)


async def test_what_a_stale_server_may_lack_is_transient(url, database, monkeypatch):
    monkeypatch.setattr("oned.api.freshness.GRACE_SECONDS", 0)
    calls = (
        call("one.group.allocate", "lab", session="oneadmin:new"),
        call("one.group.allocate", "x" * 500_000, session="oneadmin:new"),
        call("one.host.info", 0, session="oneadmin:new"),
        call("one.host.info", 3),
        call("one.vmpool.info", -2, -1, -1, 99),
    )

    async def kinds():
        return [(await stated(url, body))[0] for body in calls]

    database.follow(ServerId(1))
    assert await kinds() == [*["transient"] * 4, "refused"]
    monkeypatch.setattr(database, "read_barrier", lambda: asyncio.sleep(0))
    assert await kinds() == ["refused"] * 5


async def test_a_password_that_changes_while_a_follower_catches_up_is_refused(
    url, database, one, monkeypatch
):
    uid = await one("user.allocate", "alice", "a-secret", "core", [])
    read = call("one.user.info", -1, session="alice:a-secret")
    assert await stated(url, read) == (None, None)

    async def catch_up():
        user = User.load(database, uid)
        user.password = "0" * 64
        database.apply(Change((user.update(),)))

    database.follow(ServerId(1))
    monkeypatch.setattr(database, "read_barrier", catch_up)
    assert await stated(url, read) == ("refused", None)


async def test_a_login_that_cannot_wait_its_turn_is_transient(url, monkeypatch):
    monkeypatch.setattr("oned.api.steps.authenticate.MAX_WAIT_SECONDS", 0.0)
    wrong = call("one.system.version", session="oneadmin:guess-%d").replace
    kinds = [(await stated(url, wrong(b"%d", b"%d" % it)))[0] for it in range(20)]
    assert (kinds[0], "transient" in kinds) == ("refused", True)


async def test_a_multicall_states_nothing_because_its_calls_differ(url):
    calls = [{"methodName": "one.group.allocate", "params": [ONEADMIN, "lab"]}] * 2
    body = xmlrpc.client.dumps((calls,), "system.multicall").encode()
    assert await stated(url, body) == (None, None)
