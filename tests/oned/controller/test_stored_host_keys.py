"""Logins to a real SSH server, with a host key from the zone's database."""

import asyncssh
import pytest

from oned.controller.drivers.interface import Unreachable
from oned.controller.drivers.ssh.driver import SshDriver
from oned.controller.drivers.ssh.login import Login
from oned.resources.hosts import ssh_keys

HOST = "127.0.0.1"
ZONE, BEST, OTHER = (asyncssh.generate_private_key("ssh-ed25519") for _ in range(3))
SECOND = asyncssh.generate_private_key("ecdsa-sha2-nistp256")


def public(key):
    return key.export_public_key().decode().strip()


@pytest.fixture
async def directory(tmp_path):
    """The SSH files for a server that has the host keys ``BEST`` and ``SECOND``."""
    ZONE.write_private_key(tmp_path / "id_ed25519")
    authorized = asyncssh.import_authorized_keys(public(ZONE))
    async with asyncssh.listen(
        HOST, 0, server_host_keys=[SECOND, BEST], authorized_client_keys=authorized, gss_host=None
    ) as server:
        (tmp_path / "config").write_text(f"Port {server.get_port()}\n")
        yield tmp_path


async def test_a_stored_key_replaces_those_in_the_file_unless_it_is_revoked(directory):
    stored = {}
    login = Login(directory, stored=lambda: stored)

    async def refusal(text):
        (directory / "known_hosts").write_text(text)
        try:
            async with await login.connect(HOST):
                return ""
        except Unreachable as error:
            return str(error)

    assert f"not known. Run `onehost trust {HOST}`" in await refusal("")
    assert await refusal(f"{HOST} {public(BEST)}") == ""
    stored[HOST] = public(OTHER)
    assert "onehost trust --replace" in await refusal(f"{HOST} {public(BEST)}")
    stored[HOST] = public(BEST)
    assert await refusal(f"{HOST} {public(OTHER)}") == ""
    assert "revoked" in await refusal(f"@revoked * {public(BEST)}")


async def test_a_scan_prefers_the_type_of_a_known_key(directory):
    login = Login(directory)
    assert await login.public_key() == public(ZONE)
    assert await login.offered_key(HOST) == public(BEST)
    (directory / "known_hosts").write_text(f"{HOST} {public(SECOND)}")
    assert await login.known_keys(HOST) == [await login.offered_key(HOST)] == [public(SECOND)]
    assert ssh_keys.fingerprint(public(SECOND)) == SECOND.get_fingerprint()


async def test_followers_try_again_when_a_key_is_stored(tmp_path):
    stored = {}
    driver = SshDriver(tmp_path, stored=lambda: stored)
    before = await driver.settings_version()
    stored[HOST] = public(BEST)
    assert await driver.settings_version() != before
