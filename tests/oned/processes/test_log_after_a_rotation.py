"""After ``one_key`` is replaced, the old key opens nothing in the files of real servers."""

import re

import pytest

from oned.cli.server import local_zone
from oned.model.pools.encryption import AttributeCipher
from oned.storage.credentials import _Cipher
from tests.oned.processes.mixed_zone import PRESENT, MixedZone

pytestmark = [pytest.mark.integration, pytest.mark.timeout(400)]


@pytest.fixture
def zone(tmp_path):
    local_zone.LocalZone(tmp_path).prepare(3, base_port=None, election_timeout_ms=3000)
    for config in tmp_path.glob("server-*/oned.conf"):
        config.write_text(re.sub(r"RAFT ?= ?\[", "RAFT=[LOG_PURGE_TIMEOUT=1,", config.read_text()))
    zone = MixedZone(tmp_path)
    try:
        zone.up()
        yield zone
    finally:
        zone.down()


def opened_by(zone, key):
    """Return the servers whose files have an attribute or a credential that ``key`` decrypts."""

    def opens(path):
        try:
            text = path.read_bytes().decode("latin-1")
        except FileNotFoundError, IsADirectoryError:
            return False
        return key.seal("guest") in text or _Cipher(key.keys).has_marker(text)

    names = (server["name"] for server in zone.listed())
    return {name for name in names if any(map(opens, (zone.directory / name).rglob("*")))}


def test_each_rotation_erases_the_log_also_of_servers_that_were_down_or_crashed(zone):
    key_file = zone.directory / "one_key"
    for digit in "23":
        old = key_file.read_text().strip()
        retired = AttributeCipher(old)
        zone.call("one.vm.allocate", "CPU=1 MEMORY=1 CONTEXT=[PASSWORD=guest]", True)
        zone.call("one.user.login", "oneadmin", "", 3600, -1)
        zone.until(lambda key=retired: len(opened_by(zone, key)) == 3, "all have the secrets")
        leader = zone.leader()
        absent = next(server for server in zone.listed() if server["name"] != leader["name"])
        zone.kill(absent)

        key_file.write_text(digit * 32)
        zone.adopt_key(old)
        if digit == "2":
            # The absent server will need a snapshot.
            left = {absent["name"]}
            zone.until(lambda key=retired, left=left: opened_by(zone, key) == left, "two erase")
        else:
            zone.until(lambda: not zone.unfinished(), "the rows are encrypted again")
            zone.kill(zone.leader())
        zone.start_missing(PRESENT)
        zone.until(lambda key=retired: not opened_by(zone, key), "all have erased their logs")
        assert len(opened_by(zone, AttributeCipher(digit * 32))) == 3
