"""Run the commands of the bare-metal installation page, in their order, on three machines.

Each has systemd, sshd and the Debian package. Tests of ``onezone serversync`` use them afterwards.
"""

from __future__ import annotations

import re
import time
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.hosts.installed import Computer, InstalledLab, at_once
from tests.hosts.lab import wait_until
from tests.hosts.writers import FLOATING

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

PAGE = Path(__file__).resolve().parents[2] / "docs" / "how-to" / "install-bare-metal.md"
PART = re.compile(
    r"^#+ (?P<heading>[^\n]*)$|On `(?P<host>server-\d)`|^```(?P<kind>sh|ini)\n(?P<text>.*?)^```",
    re.DOTALL | re.MULTILINE,
)
INVITATION = re.compile(r"echo \S+ \| oned join \S+")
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


class Block(NamedTuple):
    """What somebody types, or a file: the one that the text before it names."""

    heading: str
    host: str
    kind: str
    text: str


def blocks() -> Iterator[Block]:
    """Yield the blocks of the page, each for the host that was named last, once one is named."""
    heading = host = ""
    for part in PART.finditer(PAGE.read_text()):
        heading, host = part["heading"] or heading, part["host"] or host
        if part["kind"] and host:
            yield Block(heading, host, part["kind"], part["text"])


def states(computer: Computer) -> list[str]:
    """What the servers are, as an administrator sees it."""
    shown = computer.shell("onezone show 0").partition("SYNC STATUS")[2]
    return sorted(re.findall(r"^ *\d+ server-\d +(\w+)", shown, re.MULTILINE))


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
    """What the page makes of them."""
    begun = time.monotonic()
    first, followers = machines["server-0"], [machines[name] for name in SERVERS[1:]]
    invitation = ""
    for block in blocks():
        own = machines[block.host]
        if block.kind == "ini":
            write(own, "oned.conf", block.text)
            continue
        if block.heading == "Check its health":
            at_once(followers, "systemctl stop opennebula")
            log = "grep -c '.E.: no leader' /var/log/one/oned.log || true"
            wait_until(lambda: int(own.shell(log)), "the log tells")  # noqa: B023
        if block.heading.startswith("Synchronize"):
            first.shell("sed -i 's/DEBUG_LEVEL = 2/DEBUG_LEVEL = 3/' /etc/one/oned.conf")
        if "ip -o address" in block.text:  # who types the lines is slower than the hook
            wait_until(lambda: installed_lab.has("server-0", FLOATING), "it has the floating IP")
        said = ""
        for line in block.text.splitlines():
            if "TOKEN" in line:
                assert re.sub(r"echo \S+", "echo TOKEN", invitation) == line
                line = invitation  # noqa: PLW2901
            answer = own.run("bash", "-c", f"exec 2>&1; {line}")
            print(f"{time.monotonic() - begun:.0f} s {block.host}# {line}\n{answer}")
            said += answer
        if found := INVITATION.search(said):
            invitation = found.group()
        if block.heading == "Check its health":
            assert "missing=server-1,server-2" in said
            at_once(followers, "systemctl start opennebula")
            wait_until(lambda: "leader" in states(first), "there is a leader again")
        if block.heading == "Add servers" and "show" in block.text:
            wait_until(lambda: states(first) == WHOLE, "all take part")
        if block.heading.startswith("Synchronize"):
            assert '+LOG = [ SYSTEM = "file", DEBUG_LEVEL = 3 ]' in said
            assert "opennebula restarted" in said
    wait_until(lambda: states(first) == WHOLE, "all take part")
    wait_until(lambda: len(installed_lab.holders(FLOATING)) == 1, "one has the floating IP")
    print(f"the guide took {time.monotonic() - begun:.0f} s")
    return machines


def test_commands_of_the_page_make_the_cluster(zone: dict[str, Computer]) -> None:
    assert zone["server-2"].shell("ls /var/lib/one/one.db.replaced-*")
    assert "DEBUG_LEVEL = 3" in zone["server-1"].shell("cat /etc/one/oned.conf")
    zone["server-0"].shell("oneuser create alice secret")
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
    there.shell("oneuser create bob secret")
    wait_until(lambda: "bob" in here.shell("oneuser list"), "the server follows")
    here.shell(FORGET)
    wait_until(lambda: states(here) == WHOLE, "it takes part")
    assert "bob" not in here.shell("oneuser list")
    said = here.shell(f"onezone serversync {FIRST} --db")
    assert "The leader sends this server its database" in said
    wait_until(lambda: "bob" in here.shell("oneuser list"), "the database is there")


def test_a_followers_nightly_backup_brings_the_zone_back_on_a_new_machine(
    installed_lab: InstalledLab, zone: dict[str, Computer]
) -> None:
    """This ends the zone, so it comes last."""
    first, follower = zone["server-0"], zone["server-1"]
    first.shell("oneuser create carol secret")
    wait_until(lambda: "carol" in follower.shell("oneuser list"), "the server follows")
    follower.shell("systemctl start opennebula-backup")
    backup = follower.shell("base64 $(ls /var/lib/one/backups/one-*.bck | tail -n 1)")
    key = first.shell("cat /root/recovery.key")
    files = "/etc/one/ca/ca.key /etc/one/tls/ca.crt /var/lib/one/.one/one_key"
    describe = f"sha256sum {files}; stat -c '%U %a' {files} /etc/one/oned.conf"
    identity = first.shell(describe)
    at_once(list(zone.values()), "systemctl stop opennebula")

    new, second = computers = installed_lab.boot_computers("server-3", "server-4")
    at_once(computers, "dpkg -i /mnt/1.deb")
    new.shell(f"base64 -d > /root/zone.bck <<'END'\n{backup}END")
    new.shell(f"cat > /root/recovery.key <<'END'\n{key}END")
    new.shell("onedb restore /root/zone.bck --recovery-key /root/recovery.key")
    new.shell("systemctl enable --now opennebula")
    assert new.shell(describe) == identity
    wait_until(lambda: installed_lab.has("server-3", FLOATING), "it has the floating IP", 60)
    client = f"ONE_XMLRPC=https://{FLOATING}:2633/RPC2 ONE_CERT_DIR=/etc/one/tls"
    assert "carol" in new.shell(f"{client} oneuser list")
    address = installed_lab.address("server-4")
    added = new.shell(
        f"onezone server-add 0 --name server-4 --rpc https://{address}:2633/RPC2 2>&1"
    )
    assert "votes" in second.shell(INVITATION.findall(added)[0])
