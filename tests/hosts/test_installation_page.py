"""Follows the page on installing on bare metal, from empty machines to a restored zone.

The test types the page's commands. It only fills in a token, a key, a date and a webhook, confirms
a question, and emulates the guest, since the lab has no KVM.
"""

import re

import pytest

from tests.docs import tutorials
from tests.hosts import pages
from tests.hosts.hypervisors import IMAGE, Hypervisors
from tests.hosts.installed import Computer, InstalledLab, at_once
from tests.hosts.lab import wait_until
from tests.hosts.pages import JOIN, KEY, problems, states

pytestmark = [pytest.mark.integration, pytest.mark.timeout(1800)]

PAGE = "install-bare-metal.md"
SERVERS = ("server-0", "server-1", "server-2")
FLOATING = "192.168.150.100"
WHOLE = ["follower", "follower", "leader"]
IN_THE_LAB = {
    "onehost prepare": "onehost prepare --yes",
    "-i kvm -v kvm": "-i qemu -v qemu",
    "https://example.org/webhook": "http://vault:8080/webhook",
}
WEBHOOK = """
import http.server

class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(200)
        self.end_headers()

server = http.server.ThreadingHTTPServer(("", 8080), Handler)
print("ready", flush=True)
server.serve_forever()
"""
IDENTITY = """
files="/etc/one/ca/ca.key /etc/one/tls/ca.crt /var/lib/one/.one/one_key /var/lib/one/.one/one_auth"
sha256sum $files; stat -c '%U %a' $files /etc/one/oned.conf
"""


class Reader:
    """Somebody who types the commands below a heading, on the machines that the page names."""

    def __init__(self, lab: InstalledLab) -> None:
        self.lab = lab
        self.printed = ""
        self.newest_backup = ""
        self.unread = list(pages.blocks(PAGE))

    def follow(self, heading: str, on: list[str] | None = None) -> str:
        """Type a section's commands, and return what they print."""
        said = ""
        for block in [each for each in pages.blocks(PAGE) if each.heading == heading]:
            text = block.text
            for typed, instead in IN_THE_LAB.items():
                text = text.replace(typed, instead)
            assert "example.org" not in text, "the lab needs a stand-in for this address"
            text = re.sub(r"one-\S+\.bck", self.newest_backup, text)
            if "TOKEN" in text:
                command = JOIN.findall(self.printed)[-1]
                assert re.sub(r"echo \S+", "echo TOKEN", command) == text.strip()
                text = command
            computers = [self.lab.computers[name] for name in on or block.hosts]
            said += "".join(at_once(computers, f"cd; {text}"))
            self.unread = [each for each in self.unread if each != block]
        print(f"## {heading}\n{said}")
        self.printed += said
        return said


def switch_on(lab: InstalledLab, *names: str) -> list[Computer]:
    """Boot empty machines, on which root has the package."""
    computers = lab.boot_computers(*names)
    at_once(computers, "cp /mnt/1.deb /root/onezone_1.deb")
    return computers


def let_in(hypervisors: Hypervisors, machine: Computer) -> None:
    hypervisors.admit(machine)
    machine.shell("ssh-keyscan vault >> /etc/ssh/lab/known_hosts")


def test_the_page_leads_to_a_guest_and_through_a_disaster(installed_lab: InstalledLab) -> None:
    lab = installed_lab
    reader = Reader(lab)
    first, *_ = servers = switch_on(lab, *SERVERS)
    hypervisors = Hypervisors(lab, "node1", "node2", "vault")
    let_in(hypervisors, first)
    hypervisors.publish_names(*servers[1:])
    first.shell(f"scp vault:{IMAGE} /root/debian.qcow2")

    reader.follow("Install the package")
    said = reader.follow("Create the zone")
    sample, servers_shown = re.findall(
        r"```text\n(.*?)```", (pages.FOLDER / PAGE).read_text(), re.DOTALL
    )
    varying = r"(?<=AGE-SECRET-KEY-1)\S+|(?<=--fingerprint )\S+|(?<=echo )\S+|(?<=before ).*"
    assert re.sub(varying, "", sample) in re.sub(varying, "", said)
    tutorials.assert_shown(servers_shown, reader.follow("Add servers"), "onezone show\n")
    assert states(first) == WHOLE
    wait_until(lambda: problems(first) == {"backups_local"}, "one task is left")
    reader.follow("Keep the backups")
    wait_until(lambda: not problems(first), "nothing is left to do")
    identity = first.shell(IDENTITY)

    webhook = hypervisors.computers["vault"].start("python3", "-c", WEBHOOK)
    assert webhook.stdout is not None
    assert webhook.stdout.readline() == "ready\n"
    assert "ops has accepted a test" in reader.follow("Get notified")

    reader.follow("Add hosts")
    wait_until(lambda: first.shell("onehost list").count(" on\n") == 2, "the hosts report", 300)
    assert " runn " in reader.follow("Run a VM")
    wait_until(lambda: hypervisors.boots(0) == 1, "the guest has booted")
    guests = hypervisors.guests()

    (leader,) = lab.holders(FLOATING)
    lab.computers[leader].cut_power()
    wait_until(lambda: lab.holders(FLOATING) - {leader}, "another server has the floating IP")
    (successor,) = lab.holders(FLOATING) - {leader}
    survivor = lab.computers[successor]
    survivor.shell("onevm create --name second --cpu 1 --memory 16 --disk debian --wait")
    survivor.shell("onevm terminate second --hard --wait")

    # The night comes on a server that never had the CA.
    name = next(name for name in SERVERS[1:] if name != leader)
    let_in(hypervisors, lab.computers[name])
    lab.computers[name].shell(
        "systemctl start opennebula-backup; scp -r /var/lib/one/backups vault:"
    )
    reader.newest_backup = hypervisors.computers["vault"].shell("ls ~/backups").split()[-1]
    for name in set(SERVERS) - {leader}:
        lab.computers[name].cut_power()

    new, *others = switch_on(lab, "server-3", "server-4", "server-5")
    let_in(hypervisors, new)
    hypervisors.publish_names(*others)
    reader.follow("Install the package", on=["server-3", "server-4", "server-5"])
    new.shell(f"echo {KEY.findall(reader.printed)[0]} > /root/recovery.key")
    said = reader.follow("Restore the zone")
    assert new.shell(IDENTITY) == identity
    at_once(others, JOIN.findall(said)[-1])
    assert states(new) == WHOLE
    assert len(lab.holders(FLOATING) - set(SERVERS)) == 1
    connect = re.findall(r"onezone connect .*", reader.printed)[0]
    assert " runn " in others[0].shell(f"{connect}; onevm list")
    assert (hypervisors.guests(), hypervisors.boots(0)) == (guests, 1)
    new.shell("onevm poweroff web --hard --wait; onevm resume web --wait")
    wait_until(lambda: hypervisors.boots(0) == 2, "the restored zone commands the host")
    wait_until(lambda: problems(new) == {"backups_local"}, "only the copy of backups is left")
    assert not reader.unread
