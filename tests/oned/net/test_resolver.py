"""DNS wins while it answers, and the last addresses are used while it does not."""

import asyncio
import socket
import threading

import pytest

from lab.processes import wait_until
from oned.net import resolver
from oned.net.resolver import Resolved, Resolver


class Dns:
    def __init__(self):
        self.address, self.questions = "127.0.0.2", 0
        self.answers = threading.Event()
        self.answers.set()

    def __call__(self, _host):
        self.questions += 1
        self.answers.wait(60)
        if not self.address:
            raise socket.gaierror(socket.EAI_NONAME, "unknown")
        return (self.address,)


async def test_new_answer_wins_and_the_last_one_outlives_a_failure(monkeypatch):
    monkeypatch.setattr(resolver, "MAX_WAIT_SECONDS", 60)
    names = Resolver(2, dns := Dns())
    assert await names.resolve("a") == Resolved(("127.0.0.2",))
    dns.address = ""
    assert await names.resolve("a") == Resolved(("127.0.0.2",), is_remembered=True)
    with pytest.raises(socket.gaierror, match="cannot resolve b: no such name"):
        await names.resolve("b")
    assert names.failing(600) == ["a"]
    dns.address = "127.0.0.3"
    assert await names.resolve("a", max_age=600) == Resolved(("127.0.0.3",))
    names.learn("a", "127.0.0.4")
    assert names.remembered("a") == ("127.0.0.3",)


async def test_callers_share_one_hanging_lookup_and_do_not_wait_for_it():
    names = Resolver(8, dns := Dns())
    await names.resolve("a")
    dns.answers.clear()
    results = await asyncio.gather(*(names.resolve("a") for _ in range(100)))
    assert set(results) == {Resolved(("127.0.0.2",), is_remembered=True)}
    asyncio.get_running_loop().call_soon(dns.answers.set)
    await names.look_up("a")
    assert dns.questions == 2


@pytest.mark.parametrize("content", [b"", b"[1]", b'{"\xff": []}', b'{"a": ["b"]}'])
async def test_addresses_survive_a_restart_and_replace_a_damaged_file(tmp_path, content):
    file = tmp_path / "addresses"
    file.write_bytes(content)
    first, second = Resolver(1, Dns()), Resolver(1, Dns())
    first.keep_in(file)
    assert first.remembered("a") == ()
    await first.resolve("a")
    wait_until(lambda: file.read_bytes() != content, "saved")
    second.keep_in(file)
    assert second.remembered("a") == ("127.0.0.2",)
