"""The two zones of ``oned demo --zones 2``, with three real servers each, lose their leaders."""

import itertools
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

from oned.cli.client import Client, ClientError
from tests.oned.processes.federated import Zone, until

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

RUNNING = "VM[STATE=3 and LCM_STATE=3]/NAME"


@pytest.fixture(scope="module")
def zones(tmp_path_factory):
    directory = tmp_path_factory.mktemp("federation")
    master = Zone(directory)
    try:
        command = [sys.executable, "-m", "oned", "demo", "--zones", "2", "--dir", directory]
        subprocess.run(command, check=True)
        yield master, Zone(directory / "zone-2")
    finally:
        master.down()


def create_users(slave: Zone, acknowledged: dict[str, int], stopping: threading.Event) -> None:
    clients = [Client(server["endpoint"], slave.session) for server in slave.listed()]
    for number, client in enumerate(itertools.cycle(clients)):
        with suppress(ClientError):
            name = f"user-{number}"
            acknowledged[name] = client.call("one.user.allocate", name, "a-secret", "")
        if stopping.wait(0.01):
            return


def users(zone: Zone) -> list[tuple[str, int]]:
    texts = zone.texts("USER/*[self::ID or self::NAME]", "userpool.info")
    return sorted(zip(texts[1::2], map(int, texts[::2]), strict=True))


def test_each_acknowledged_user_exists_once_in_both_zones(zones):
    master, slave = zones
    acknowledged, stopping = {}, threading.Event()

    def wait_for_more() -> None:
        wanted = len(acknowledged) + 20
        until(lambda: len(acknowledged) >= wanted)

    with ThreadPoolExecutor() as pool:
        writer = pool.submit(create_users, slave, acknowledged, stopping)
        try:
            for victims in ((master, slave), (master,), (slave,)):
                wait_for_more()
                for zone, leader in [(zone, zone.leader()) for zone in victims]:
                    zone.kill(leader)
                wait_for_more()
                for zone in victims:
                    zone.up()
        finally:
            stopping.set()
        writer.result()
    until(lambda: users(master) == users(slave))
    found = users(slave)
    assert len(dict(found)) == len(found)
    assert acknowledged.items() <= set(found)


def test_commands_know_the_id_of_a_slave(zones, tmp_path):
    master, slave = zones
    leader = slave.leader()
    own = slave.directory / leader["name"]
    server = {"ONED_VAR": str(own / "var"), "ONED_SERVER_NAME": leader["name"]}
    follower = next(it["endpoint"] for it in slave.listed() if it != leader)
    assert master.run("onezone", "show", "zone-2").count(" follower ") == 2
    slave.run("onedb", "fsck", "--repair", "--endpoint", follower, "--backup", tmp_path / "a.bck")
    key = "--recovery-key", slave.directory / "recovery.key"
    slave.run("onedb", "verify", tmp_path / "a.bck", *key, "--start", "--scratch", tmp_path)
    slave.run("oned", "drain", "--config", own / "oned.conf", "--timeout", 20, **server)
    assert slave.leader()["name"] != leader["name"]


def test_a_slave_runs_vms_without_its_master_and_takes_over_by_force(zones):
    master, slave = zones
    slave.down()
    master.call("user.allocate", "unseen", "a-secret", "")
    master.down()
    slave.up()
    slave.call("template.instantiate", 0, "alone")
    until(lambda: "alone" in slave.texts(RUNNING, "vmpool.info", -2, -1, -1, -1))
    assert "master" in slave.run("oneuser", "create", "refused", "a-secret", code=255)
    assert "no leader listens there" in slave.run("onezone", "federation", "status")

    slave.run("onezone", "federation", "promote", "--force", "--yes")
    slave.call("user.allocate", "later", "a-secret", "")
    master.up()
    until(lambda: master.role() == "slave" and users(master) == users(slave))
    assert {"later", "unseen", "refused"} & set(master.users()) == {"later"}
    assert "unseen" in master.run("onezone", "federation", "report", "--dismiss")
    assert "unseen" not in master.run("onezone", "federation", "report")
