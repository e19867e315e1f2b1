"""A real server returns the memory of password hashes to the system."""

import pytest

from lab.processes import resident_bytes
from tests.oned.processes.mixed_zone import MixedZone

pytestmark = pytest.mark.integration

HASH_BYTES = 19 << 20


def test_password_hashes_leave_no_memory_behind(tmp_path):
    zone = MixedZone(tmp_path / "zone", 1)
    zone.found_unprotected()
    try:
        zone.call("one.user.allocate", "plain", "a-secret", "core")
        pid = zone.leader()["pid"]
        before = resident_bytes(pid)
        zone.protect()
        zone.wait_until_migrated()
        for name in ("alice", "bob", "carol"):
            uid = zone.call("one.user.allocate", name, "a-secret", "core")
            assert "argon2id" in zone.call("one.user.info", uid)
        assert resident_bytes(pid) - before < HASH_BYTES
    finally:
        zone.down()
