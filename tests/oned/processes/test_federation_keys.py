"""The manual's steps for a removed server's one_key and federation key, in a master and a slave."""

import secrets

import pytest

from oned.model.pools.encryption import AttributeCipher
from tests.oned.processes.federated import Zone, until

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

SECRET = "TEMPLATE/SSH_PRIVATE_KEY"


@pytest.fixture
def zones(tmp_path):
    made = master, slave = Zone(tmp_path / "west", 1), Zone(tmp_path / "east", 1)
    try:
        for zone in made:
            zone.up()
        token = master.run("onezone", "federation", "invite", "east").strip()
        auth = master.directory / "one_auth"
        slave.run("onezone", "federation", "join", token, "--master-auth", auth)
        yield made
    finally:
        for zone in made:
            if (zone.directory / "zone.json").exists():
                zone.down()


def put_new_key(zone: Zone) -> tuple[str, str]:
    path, new = zone.directory / "one_key", secrets.token_hex(32)
    old = path.read_text()
    path.write_text(f"{new}\n")
    return old, new


def status(zone: Zone, name: str) -> str:
    return "".join(zone.texts(name, "federation.status"))


def test_both_keys_are_replaced_in_a_running_master_and_a_restarted_slave(zones):
    master, slave = zones
    slave.down()
    master.call("user.update", 0, "SSH_PRIVATE_KEY=in-the-log", 1)
    old, _ = put_new_key(master)
    master.run("onezone", "adopt-key", "--old", "-", stdin=old)
    said = master.run("onezone", "federation", "replace-key", "--wait", 0)
    assert "have yet to learn it, and accept the old key until then: 100" in said

    old, new = put_new_key(slave)
    slave.up()
    until(lambda: "adopt-key --old FILE" in status(slave, "ERROR"))
    wrong = slave.run("onezone", "adopt-key", "--old", "-", stdin=new, code=255)
    assert "this is not the key" in wrong
    slave.run("onezone", "adopt-key", "--old", "-", stdin=old)
    said = slave.run("onezone", "federation", "replace-key", "--wait", 60)
    assert "All zones refuse the old key" in said
    until(lambda: slave.texts(SECRET, "user.info", 0, True) == ["in-the-log"])
    until(lambda: not status(master, "UNAWARE_OF_KEY") and not status(slave, "ERROR"))

    slave.call("user.update", 0, "SSH_PRIVATE_KEY=changed", 1)
    assert master.texts(SECRET, "user.info", 0, True) == ["changed"]
    assert AttributeCipher(new).open(*slave.texts(SECRET, "user.info", 0)) == "changed"
    for zone in zones:
        until(lambda zone=zone: not zone.texts("IMPAIRMENT/NAME", "zone.raftstatus"))


def test_a_slave_that_has_lost_its_one_key_joins_again(zones):
    master, slave = zones
    slave.call("user.update", 0, "SSH_PRIVATE_KEY=shared", 1)
    slave.down()
    put_new_key(slave)
    slave.up()
    until(lambda: "If it is lost, run 'onezone adopt-key --lost'" in status(slave, "ERROR"))
    slave.run("onezone", "adopt-key", "--lost")
    until(lambda: "lost with its former one_key: join again" in status(slave, "ERROR"))
    master.run("onezone", "federation", "expel", "east")
    token = master.run("onezone", "federation", "invite", "east").strip()
    assert "Zone 100 is a slave" in slave.run("onezone", "federation", "join", token)
    assert slave.texts(SECRET, "user.info", 0, True) == ["shared"]
