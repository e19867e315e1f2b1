"""The benchmarks on machines measure what they say."""

import os
import socket
import time
from contextlib import closing

import pytest

from benchmarks import outages, stability
from benchmarks.systems.on_machines import OnedOnMachines, running
from benchmarks.tables import Table
from lab.processes import wait_until
from lab.zonelab.distance import Distance
from lab.zonelab.machines import Network, Site
from oned.net import tcp

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(os.geteuid() != 0, reason="a network namespace needs root"),
]


def test_distance_delays_acknowledgements_too():
    with closing(Site(["a", "b"], Distance(delay=0.1, jitter=0.05))) as site:
        address = site.address("a", Network.servers), 2633
        with site.machines["a"].entered():
            server = socket.create_server(address)
        with server, site.machines["b"].entered(), socket.create_connection(address, 30) as near:
            started = time.monotonic()
            near.sendall(b"knock")
            wait_until(lambda: not tcp.observe(near).is_owed, "acknowledged")
            assert time.monotonic() - started >= 0.1


def test_a_transfer_is_told_from_an_election():
    zone = OnedOnMachines(clients=2)
    with running(zone):
        term = stability.newest_term(zone)
        outages.trial(zone, outages.FAULTS["kill"])
        assert stability.newest_term(zone) > term
        assert stability.transfers(zone) == 0
        outages.trial(zone, outages.FAULTS["link"])
        assert stability.transfers(zone) == 1


def test_a_pause_that_did_not_end_is_not_left_out_of_a_median():
    table = Table("", ("",) * 6)
    trials = [outages.Trial({outages.AT_FOLLOWER: pause}, 0.5) for pause in (0.1, None, 0.2)]
    outages.add_row(table, outages.FAULTS["kill"], "oned", trials)
    assert table.rows == [("is killed", "oned", "3", "-", "over 20 in 1 of 3", "0.50 (0.50)")]
