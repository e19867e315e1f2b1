"""What the kernel tells about a peer that does not read, and about one that is cut off."""

import contextlib
import socket
import time

import pytest

from lab.processes import wait_until
from lab.zonelab.machines import Network
from oned.net import tcp

pytestmark = pytest.mark.integration


@pytest.fixture
def near(site):
    """A connection to a process on the machine ``a``, which never reads."""
    address = site.address("a", Network.clients), 2633
    with site.machines["a"].entered():
        server = socket.create_server(address)
    with server, socket.create_connection(address) as connection:
        yield connection


def test_a_process_that_does_not_read_still_acknowledges(near):
    before = tcp.observe(near)
    near.sendall(b"knock")
    wait_until(lambda: tcp.observe(near).received > before.received, "acknowledged")
    assert not tcp.observe(near).is_owed
    assert 0 < tcp.observe(near).round_trip < 1


def test_a_full_window_is_no_debt(near):
    near.setblocking(False)
    with contextlib.suppress(BlockingIOError):
        while True:
            near.send(bytes(1 << 16))
    wait_until(lambda: tcp.observe(near).silence > 0.3, "silent")
    assert not tcp.observe(near).is_owed


@pytest.mark.parametrize("cut", ["beyond the switch", "on this machine"])
def test_a_machine_that_is_cut_off_owes_an_acknowledgement(site, near, cut):
    if cut == "beyond the switch":
        site.drop_packets("a")
    else:
        site.client.ip(f"route add blackhole {site.address('a', Network.clients)}")
    before = tcp.observe(near)
    near.sendall(b"knock")
    time.sleep(0.1)
    after = tcp.observe(near)
    assert (before.is_owed, after.is_owed) == (False, True)
    assert after.received == before.received
    assert after.silence >= before.silence + 0.08


def test_a_closed_connection_has_no_state(near):
    near.close()
    assert tcp.observe(near) is None
