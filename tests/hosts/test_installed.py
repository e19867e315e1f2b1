"""Three machines with nothing but Debian: the package, one command for each, and an upgrade."""

import time

import pytest

from tests.hosts.front_end import PAUSE_SECONDS, SERVERS, FrontEnd
from tests.hosts.installed import at_once
from tests.hosts.lab import wait_until
from tests.hosts.writers import Writer

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(600)]


def test_package_and_one_command_a_machine_make_a_zone(front_end: FrontEnd) -> None:
    """The commands are those of the fixture, which other files use as well."""
    for part, seconds in front_end.times.items():
        print(f"{seconds:5.1f} s  {part}")
    print(f"{sum(front_end.times.values()):5.1f} s  from three Debians to a zone of three servers")

    def states() -> list[int]:
        shown = front_end.lab.computers[SERVERS[-1]].shell("onezone show 0")
        return [shown.count(f" {state} ") for state in ("leader", "follower", "error")]

    # The test before this one may have just brought a machine back.
    wait_until(lambda: states() == [1, 2, 0], "onezone shows a leader and two followers", 15)


def test_the_package_serves_the_console_with_novnc(front_end: FrontEnd) -> None:
    shell = front_end.lab.computers[SERVERS[0]].shell
    for name, text in [("", "OneZone"), ("novnc/core/rfb.js", "class RFB")]:
        url = f"http://127.0.0.1:2633/console/{name}"
        script = f"from urllib.request import urlopen; print(urlopen('{url}').read())"
        assert text in shell(f'python3 -c "{script}"')


def test_timers_of_the_package_do_their_work(front_end: FrontEnd) -> None:
    servers = list(front_end.lab.computers.values())
    at_once(servers, "systemctl start opennebula-renew opennebula-backup")
    assert all(server.shell("ls /var/lib/one/backups") for server in servers)


def test_leader_is_killed_and_all_are_upgraded_at_once(front_end: FrontEnd, writer: Writer) -> None:
    servers = list(front_end.lab.computers.values())
    front_end.lab.computers[front_end.leader()].shell("systemctl kill -s KILL opennebula")
    front_end.wait_until_whole()
    at_once(servers, "dpkg -i /mnt/2.deb")
    upgraded = time.monotonic()
    wait_until(lambda: writer.writes_since(upgraded), "writes go on")
    front_end.wait_until_whole()
    print(f"longest pause between {len(writer.done)} writes: {writer.longest_pause():.1f} s")
    assert writer.longest_pause() < PAUSE_SECONDS
