"""The benchmark of what clients see notices each way in which a server can fail them."""

import socket
import time
from collections import Counter
from contextlib import closing

from benchmarks import clients
from benchmarks.callers import CONNECTION_LOST, Program
from lab.processes import wait_until


def write(connection, name):
    connection.request("POST", "/", name)
    connection.getresponse().read()
    return ""


def test_a_call_without_an_answer_hangs_and_is_no_error():
    with (
        socket.create_server(("127.0.0.1", 0)) as silent,
        closing(Program(*silent.getsockname(), write)) as program,
    ):
        program.start()
        with silent.accept()[0]:
            program.finish()
            assert program.hangs(time.monotonic(), 0.1)
            program.close()
    assert not program.errors
    seen = clients.Seen()
    seen.add(program, Counter(), hung=True)
    assert seen.summary() == "1 of 1 hang"
    assert list(seen.violations(clients.AT_FLOATING_IP)) == ["1 hung"]
    assert list(seen.violations(clients.AT_ETCD_LEADER)) == []


def test_a_lost_connection_is_excused_only_at_the_floating_ip():
    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        closing(Program(*server.getsockname(), write)) as program,
    ):
        program.start()
        with server.accept()[0]:
            program.finish()
        assert not program.hangs(time.monotonic(), 60)
    seen = clients.Seen()
    seen.add(program, Counter(), hung=False)
    assert seen.summary() == "1 of 1 get an error"
    assert list(seen.violations(clients.AT_FLOATING_IP)) == []
    assert list(seen.violations(clients.AT_FOLLOWER)) == [f"1 {CONNECTION_LOST!r}"]


def test_lost_and_doubled_writes_are_counted_for_their_client():
    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        closing(Program(*server.getsockname(), lambda *_: "")) as program,
    ):
        program.start()
        wait_until(lambda: len(program.acknowledged) > 2, "written")
    stored = Counter([*program.acknowledged[1:], program.acknowledged[1], "other", "other"])
    seen = clients.Seen()
    seen.add(program, stored, hung=False)
    assert list(seen.violations(clients.COMMANDS)) == ["1 lost", "1 doubled"]
