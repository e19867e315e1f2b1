"""Transfers of leadership between machines that have a floating IP."""

import http.client
import itertools
import os
import re
import subprocess
import threading
import time
import xmlrpc.client
from concurrent.futures import ThreadPoolExecutor

import pytest

from benchmarks.systems.on_machines import OnedOnMachines, running
from lab.processes import wait_until
from lab.zonelab.machines import FLOATING

pytestmark = [
    pytest.mark.integration,
    pytest.mark.alone,
    pytest.mark.skipif(os.geteuid() != 0, reason="a network namespace needs root"),
]

CLIENTS, TRANSFERS = 8, 4


def call(host, session, method, *parameters):
    connection = http.client.HTTPConnection(host, 2633, timeout=5)
    try:
        connection.request("POST", "/RPC2", xmlrpc.client.dumps((session, *parameters), method))
        ((answer,), _) = xmlrpc.client.loads(connection.getresponse().read())
    finally:
        connection.close()
    assert answer[0], answer
    return answer[1]


def write(session, client, is_over):
    """Return the names of the documents whose calls got no answer."""
    unanswered = set()
    for name in (f"d-{client}-{number}" for number in itertools.count()):
        if is_over.wait(0.005):
            break
        try:
            call(FLOATING, session, "one.document.allocate", f"NAME={name}", 7)
        except OSError:
            unanswered.add(name)
    return unanswered


def test_no_call_that_has_reached_a_server_fails():
    zone, is_over = OnedOnMachines(clients=1), threading.Event()
    with running(zone), ThreadPoolExecutor(CLIENTS) as pool:
        session = zone.session
        host = zone.host(zone.leader())
        writers = [pool.submit(write, session, each, is_over) for each in range(CLIENTS)]
        try:
            for _ in range(TRANSFERS):
                time.sleep(1.5)
                call(host, session, "one.zone.transferleader", 0, -1)
            time.sleep(1)
        finally:
            is_over.set()
        unanswered = set().union(*(each.result() for each in writers))
        documents = call(host, session, "one.documentpool.info", -2, -1, -1, 7)
    created = set(re.findall(r"d-\d+-\d+", documents))
    assert len(created) > CLIENTS * TRANSFERS
    assert created & unanswered == set()


def test_a_leader_whose_api_port_is_blocked_hands_over():
    zone = OnedOnMachines(clients=1)
    with running(zone):
        first = zone.leader()
        with zone.site.machines[first].entered():
            rule = "-A INPUT -p tcp --dport 2633 -j DROP"
            subprocess.run(["iptables", *rule.split()], check=True)
        wait_until(lambda: zone.leader() != first, "replaced")
        call(zone.host(zone.leader()), zone.session, "one.document.allocate", "A=b", 7)
        servers = zone.status(zone.leader())["fitness"]["servers"]
        found = {
            it["name"]: [each["name"] for each in it["impairments"] if each["severity"] != "notice"]
            for it in servers
        }
        assert found == {name: ["api_port"] * (name == first) for name in zone.listed()}
