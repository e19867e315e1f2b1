"""Run the commands of the page on operating bare metal, in their order, on three machines.

Each has systemd, sshd and the Debian package. Tests of ``onezone serversync`` use them afterwards.
"""

import re

import pytest

from tests.hosts.installed import Computer, InstalledLab, at_once
from tests.hosts.lab import wait_until
from tests.hosts.pages import JOIN, blocks, states
from tests.hosts.writers import FLOATING

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

SERVERS = ("server-0", "server-1", "server-2")
FIRST = "192.168.150.1"
WHOLE = ["follower", "follower", "leader"]

KEY = """
mkdir -p -m 700 ~/.ssh
ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519
cat ~/.ssh/id_ed25519.pub
"""

LET_IN = """
echo "192.168.150.* $(cat /etc/ssh/ssh_host_ed25519_key.pub)" > ~/.ssh/known_hosts
install -d -m 700 -o oneadmin -g oneadmin /var/lib/one/.ssh
cat > /var/lib/one/.ssh/authorized_keys
"""
"""All hosts have the same key of their own: they are copies of one Debian."""


def write(computer: Computer, path: str, text: str) -> None:
    """Write a file below `/etc/one`, as an editor does: its owner and mode stay."""
    computer.shell(f"cd /etc/one; mkdir -p $(dirname {path}); cat > {path} <<'END'\n{text}\nEND")


@pytest.fixture(scope="module")
def machines(installed_lab: InstalledLab) -> dict[str, Computer]:
    """The package is installed, and root of each gets into the others as oneadmin."""
    computers = installed_lab.boot_computers(*SERVERS)
    at_once(computers, "dpkg -i /mnt/1.deb")
    keys = "".join(at_once(computers, KEY))
    at_once(computers, f"{LET_IN.rstrip()} <<'END'\n{keys}END")
    return installed_lab.computers


@pytest.fixture(scope="module")
def zone(installed_lab: InstalledLab, machines: dict[str, Computer]) -> dict[str, Computer]:
    """A new zone, after the commands of the page."""
    first, followers = machines["server-0"], [machines[name] for name in SERVERS[1:]]
    (join,) = JOIN.findall(first.shell(f"oned bootstrap {FLOATING}/24 --interface eth0"))
    for follower in followers:  # in order, since a test relies on their IDs
        follower.shell(join)
    for block in blocks("operate-on-bare-metal.md", host="server-0"):
        own = machines[block.hosts[0]]
        if block.heading == "Check its health":
            at_once(followers, "systemctl stop opennebula")
            log = "grep -c '.E.: no leader' /var/log/one/oned.log || true"
            wait_until(lambda: int(own.shell(log)), "the log tells")  # noqa: B023
        if block.heading.startswith("Synchronize"):
            first.shell("sed -i 's/DEBUG_LEVEL = 2/DEBUG_LEVEL = 3/' /etc/one/oned.conf")
        said = own.run("bash", "-ec", f"exec 2>&1; {block.text}")
        print(f"{block.hosts[0]}# {block.text}{said}")
        if block.heading == "Check its health":
            assert re.search("missing=server-[12],server-[12]", said)
            at_once(followers, "systemctl start opennebula")
            wait_until(lambda: "leader" in states(first), "there is a leader again")
        if block.heading.startswith("Synchronize"):
            assert "+  DEBUG_LEVEL = 3 ]" in said
            assert "opennebula restarted" in said
    wait_until(lambda: states(first) == WHOLE, "all take part")
    wait_until(lambda: len(installed_lab.holders(FLOATING)) == 1, "one has the floating IP")
    return machines


def test_commands_of_the_page_leave_a_working_zone(zone: dict[str, Computer]) -> None:
    assert zone["server-2"].shell("ls /var/lib/one/one.db.replaced-*")
    assert "DEBUG_LEVEL = 3" in zone["server-1"].shell("cat /etc/one/oned.conf")
    zone["server-0"].shell("oneuser create alice a-secret")
    for name in SERVERS:
        wait_until(lambda: "alice" in zone[name].shell("oneuser list"), f"{name} follows")  # noqa: B023


THERE = {
    "auth/ldap_auth.conf": ":host: ldap.example.com\n:password: hush",
    "onegate-server.conf": ":host: 0.0.0.0",
    "oneform-server.conf": ":host: 127.0.0.1",
}
HERE = {
    "auth/ldap_auth.conf": ":host: old.example.com\n:password: former",
    "auth/own": "stays",
    "oneform-server.conf": ":host: 127.0.0.1",
}
SERVICES = ("opennebula", "opennebula-gate", "opennebula-form")
OWN_ID = "sed -i 's/SERVER_ID .*/SERVER_ID = 2, # here: ]/' /etc/one/oned.conf"


def test_serversync_replaces_what_differs_and_restarts_what_reads_it(
    zone: dict[str, Computer],
) -> None:
    there, here = zone["server-0"], zone["server-2"]
    for computer, files in ((there, THERE), (here, HERE)):
        for path, text in files.items():
            write(computer, path, text)
    there.shell("sed -i 's/DEBUG_LEVEL = ./DEBUG_LEVEL = 4/' /etc/one/oned.conf")
    here.shell(OWN_ID)
    for name in SERVICES[1:]:
        here.shell(f"systemd-run --quiet --unit {name} sleep infinity")

    def starts() -> list[str]:
        return [here.shell(f"systemctl show -P InvocationID {name}") for name in SERVICES]

    def files() -> str:
        return here.shell("cd /etc/one; find . -type f | sort | xargs sha256sum")

    before, started = files(), starts()
    said = here.shell(f"onezone serversync {FIRST} --dry-run")
    assert "-:host: old.example.com" in said
    assert "hush" not in said
    assert "former" not in said
    assert "Files that differ: 3. Nothing was changed." in said
    assert (files(), starts()) == (before, started)

    here.shell(f"onezone serversync {FIRST}")
    conf = here.shell("cat /etc/one/oned.conf")
    assert "SERVER_ID = 2, # here: ]" in conf
    assert "DEBUG_LEVEL = 4" in conf
    for path, text in (THERE | {"auth/own": "stays"}).items():
        assert here.shell(f"cat /etc/one/{path}") == f"{text}\n"
    kept = here.shell("cd /etc/one/backup-*; stat -c %a .; cat auth/ldap_auth.conf; ls")
    assert kept == f"700\n{HERE['auth/ldap_auth.conf']}\nauth\noned.conf\n"
    restarted = [old != new for old, new in zip(started, starts(), strict=True)]
    assert restarted == [True, True, False]

    started = starts()
    assert "The configuration is the same" in here.shell(f"onezone serversync {FIRST}")
    assert starts() == started


def test_serversync_brings_the_ssh_files(zone: dict[str, Computer]) -> None:
    there, here = zone["server-0"], zone["server-2"]
    files = "su oneadmin -c 'cat ~/.ssh/id_ed25519 ~/.ssh/known_hosts'"
    there.shell("su oneadmin -c 'echo node1 ssh-ed25519 AAAA > ~/.ssh/known_hosts'")
    # The key came with `oned join`.
    assert here.shell(f"onezone serversync {FIRST} --dry-run").splitlines() == [
        "/var/lib/one/.ssh/known_hosts differs",
        "Files that differ: 1. Nothing was changed.",
    ]
    here.shell(f"onezone serversync {FIRST}")
    assert here.shell(files) == there.shell(files)


def test_oneflow_is_configured_once_and_runs_beside_the_leader(zone: dict[str, Computer]) -> None:
    """A program that only waits stands in for Ruby."""
    first, *others = servers = list(zone.values())
    first.shell("rm /var/lib/one/.one/oneflow_auth; echo >> /var/lib/one/.one/fireedge_key")
    first.shell("onezone configure")
    for each in others:
        each.shell(f"rm /var/lib/one/.one/fireedge_key; onezone serversync {FIRST} --keep-ha")
    files = "/etc/one/{fireedge,oneflow}-server.conf ~/.one/{fireedge_key,{oneflow,sunstone}_auth}"
    (same,) = {each.shell(f"su oneadmin -c 'sha256sum {files}'") for each in servers}
    assert len(same.splitlines()) == 5
    key = "stat -c '%U %a %s' /var/lib/one/.one/fireedge_key"
    assert {each.shell(key) for each in servers} == {"oneadmin 600 32\n"}
    assert f"http://{FLOATING}:2474" in others[0].shell("cat /etc/one/fireedge-server.conf")
    at_once(
        servers,
        "mkdir /usr/lib/one/oneflow; ln -s /bin/sh /usr/bin/ruby;"
        " echo 'flock /var/lib/one/flow sleep 500' > /usr/lib/one/oneflow/oneflow-server.rb;"
        " systemctl start opennebula-flow",
    )

    def runs_beside_leader() -> list[str]:
        running = "su oneadmin -c 'flock -s -n /var/lib/one/flow true' || echo runs"
        names = [name for name, each in zone.items() if each.shell(running)]
        has_address = names and FLOATING in zone[names[0]].shell("ip -o address")
        return names if has_address and len(names) == 1 else []

    wait_until(runs_beside_leader, "OneFlow runs beside the leader", 60)
    (leader,) = runs_beside_leader()
    zone[leader].shell("systemctl stop opennebula")
    wait_until(lambda: runs_beside_leader() not in ([], [leader]), "it follows the leader", 60)
    zone[leader].shell("systemctl start opennebula")
    at_once(servers, "systemctl stop opennebula-flow")
    wait_until(lambda: states(first) == WHOLE, "all servers take part")


def test_the_server_sees_images_in_var_tmp(zone: dict[str, Computer]) -> None:
    root = "/proc/$(systemctl show -P MainPID opennebula)/root"
    assert zone["server-0"].shell(f"echo disk > /var/tmp/a; cat {root}/var/tmp/a") == "disk\n"


FORGET = """
systemctl stop opennebula
python3 -c 'import sqlite3
with sqlite3.connect("/var/lib/one/one.db") as database:
    assert database.execute("DELETE FROM user_pool WHERE name = ?", ["bob"]).rowcount == 1'
systemctl start opennebula
"""


def test_serversync_brings_the_database(zone: dict[str, Computer]) -> None:
    """It is one that Raft does not mend: its log is complete, and a row is gone."""
    there, here = zone["server-0"], zone["server-1"]
    there.shell("oneuser create bob a-secret")
    wait_until(lambda: "bob" in here.shell("oneuser list"), "the server follows")
    here.shell(FORGET)
    wait_until(lambda: states(here) == WHOLE, "it takes part")
    assert "bob" not in here.shell("oneuser list")
    said = here.shell(f"onezone serversync {FIRST} --db")
    assert "The leader sends this server its database" in said
    wait_until(lambda: "bob" in here.shell("oneuser list"), "the database is there")
