"""Three machines that are one front-end: installed in the short way, watched by a client.

Each has systemd, a network card and files of its own. Addresses and hooks are those of OpenNebula's
"Front-end HA".
"""

import json
import re
import sys
import time
from typing import Any

from tests.hosts.installed import InstalledLab, at_once
from tests.hosts.lab import CARD, wait_until
from tests.hosts.writers import FLOATING

SERVERS = ("fe1", "fe2", "fe3")

PAUSE_SECONDS = 3.0
"""Between two writes that were acknowledged."""

CAUGHT_UP = 10
"""Entries that a server may be behind the leader while the client writes."""

FLOATING_IP = f"""
cat >> /etc/one/oned.conf <<END
RAFT_LEADER_HOOK = [ COMMAND = "raft/vip.sh", ARGUMENTS = "leader {CARD} {FLOATING}/24" ]
RAFT_FOLLOWER_HOOK = [ COMMAND = "raft/vip.sh", ARGUMENTS = "follower {CARD} {FLOATING}/24" ]
END
"""

ASK = """
import json, sys, urllib.request
for address in sys.stdin:
    try:
        with urllib.request.urlopen(f"http://{address.strip()}:2636/status", timeout=1) as answer:
            said = json.load(answer)
    except OSError:
        said = {}
    print(json.dumps(said), flush=True)
"""


class FrontEnd:
    """The three servers, and a client of theirs.

    Attributes:
        session: oneadmin's credentials.
        times: how long each part of the installation took, in seconds.
    """

    def __init__(self, lab: InstalledLab) -> None:
        self.lab = lab
        self.times: dict[str, float] = {}
        servers = lab.boot_computers(*SERVERS)
        begun = time.monotonic()

        def note(part: str) -> None:
            self.times[part] = time.monotonic() - begun - sum(self.times.values())

        at_once(servers, "dpkg -i /mnt/1.deb")
        note("install the package")
        first = servers[0]
        first.shell(f"{FLOATING_IP} systemctl enable --now opennebula")
        wait_until(lambda: lab.has("fe1", FLOATING), "the first server has the floating IP")
        note("start the first server")
        for name in SERVERS[1:]:
            endpoint = f"http://{lab.address(name)}:2633/RPC2"
            printed = first.shell(f"onezone server-add 0 --name {name} --rpc {endpoint}")
            (command,) = re.findall(r"echo .*", printed)
            assert "votes" in lab.computers[name].shell(command)
            note(f"add {name}")
        client = lab.boot("client")
        client.run("ip", "address", "add", "10.3.3.100/24", "dev", CARD)
        self._questions = client.start(sys.executable, "-c", ASK)
        self.wait_until_whole()
        self.session = first.shell("cat /var/lib/one/.one/one_auth")

    def status(self, name: str) -> Any:
        """What a server says of itself to the client; an empty dictionary when it does not."""
        assert self._questions.stdin is not None
        assert self._questions.stdout is not None
        print(self.lab.address(name), file=self._questions.stdin)
        return json.loads(self._questions.stdout.readline())

    def leader(self) -> str:
        """Who has the floating IP, which is one alone."""
        (name,) = self.lab.holders(FLOATING)
        return name

    def wait_until_whole(self) -> None:
        """All servers vote and have caught up, and their leader alone has the floating IP."""

        def is_whole() -> bool:
            servers = {name: self.status(name) for name in SERVERS}
            leaders = {name for name in SERVERS if servers[name].get("state") == "leader"}
            followers = {name for name in SERVERS if servers[name].get("state") == "follower"}
            if (len(leaders), len(followers)) != (1, 2) or self.lab.holders(FLOATING) != leaders:
                return False
            members = servers[leaders.pop()]["members"]
            return len(members) == len(SERVERS) and all(
                member["voter"] and member["lag"] < CAUGHT_UP for member in members
            )

        wait_until(is_whole, "all servers vote and have caught up")

    def users(self, name: str) -> set[str]:
        """The names of the users that a server knows."""
        return set(self.lab.computers[name].shell("oneuser list --csv -l NAME").split())
