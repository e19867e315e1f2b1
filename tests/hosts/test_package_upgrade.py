"""A zone of the former release's real package is upgraded, one server at a time, under writes."""

import re
import time

import pytest

from oned import __version__
from tests.hosts import former
from tests.hosts.front_end import PAUSE_SECONDS, SERVERS, FrontEnd
from tests.hosts.installed import Computer
from tests.hosts.lab import wait_until
from tests.hosts.writers import Writer

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(1200)]

FORMER = f"{former.RELEASE}.0"
AS_THE_SERVER = "nsenter --mount --target $(systemctl show --property MainPID --value opennebula)"
CONSOLE = """python3 -c 'from urllib.request import urlopen
print(urlopen("http://127.0.0.1:2633/console/").read())'"""


@pytest.fixture
def front_end(former_front_end: FrontEnd) -> FrontEnd:
    return former_front_end


def still_works_as(server: Computer, version: str) -> None:
    """The running server has its own release's files, for itself and for its subprocesses."""
    assert version in server.shell(
        f"{AS_THE_SERVER} /usr/lib/one/python/bin/python3 -m oned --version"
    )
    assert "OneZone" in server.shell(CONSOLE)


def test_servers_are_upgraded_in_turn_and_one_is_rolled_back(
    front_end: FrontEnd, writer: Writer
) -> None:
    def install(name: str, file: str, before: str, after: str) -> None:
        server = front_end.lab.computers[name]
        # A server can wait long between these two steps: for apt's other packages, and its turn.
        said = server.shell(f"dpkg --unpack /mnt/{file} 2>&1")
        # A rollback leaves needrestart's settings, as dpkg does with every configuration file.
        assert not re.search(r"warning: unable(?!.*/etc/needrestart)", said)
        assert after in server.shell("oned --version")
        assert front_end.status(name)["version"] == before
        still_works_as(server, before)
        assert "bootstrap" not in server.shell("dpkg --configure onezone")
        front_end.wait_until_whole()
        assert front_end.status(name)["version"] == after
        still_works_as(server, after)
        done = time.monotonic()
        wait_until(lambda: writer.writes_since(done), "writes go on")

    first = front_end.leader()
    install(first, "2.deb", FORMER, __version__)
    install(first, "1.deb", __version__, FORMER)
    for name in SERVERS:
        install(name, "2.deb", FORMER, __version__)

    for server in front_end.lab.computers.values():
        assert server.shell("ls -d /usr/lib/one/python/lib/python*").count("\n") == 1
        server.shell("systemctl start opennebula-renew opennebula-backup")
        assert server.shell("systemctl list-units --failed --no-legend 'opennebula*'") == ""
        log = server.shell("cat /var/log/one/oned.log; journalctl -u opennebula")
        assert "ImportError" not in log
        assert "ModuleNotFoundError" not in log
    print(f"longest pause between {len(writer.done)} writes: {writer.longest_pause():.1f} s")
    assert writer.longest_pause() < PAUSE_SECONDS
