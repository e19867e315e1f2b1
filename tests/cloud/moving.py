"""Types the steps of docs/how-to/move-from-opennebula.md, and watches guests meanwhile."""

import json
import os
import re
import shlex
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from urllib.request import ProxyHandler, build_opener

from lab.cloudlab import servers
from lab.cloudlab.cloud import Cloud
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers
from lab.hostlab.lab import Host
from lab.results import ROOT
from oned.cli.server.local_zone import LocalZone
from oned.model.vm_states import State
from tests.cloud.old_cloud import OldCloud

PAGE = (ROOT / "docs/how-to/move-from-opennebula.md").read_text()
STEPS = {
    section.split("\n")[0]: re.findall(r"^```sh\n(.*?)^```", section, re.DOTALL | re.MULTILINE)
    for section in PAGE.split("\n## ")
}
PRELUDE = """
ssh() {{ command ssh {options} "$@"; }}
scp() {{ command scp {options} "$@"; }}
systemctl() {{ :; }} # The test starts and stops the servers.
repeat() {{
    local end=$((SECONDS + 240))
    until [[ $("${{@:2}}") == *"LCM_STATE"*": $1"$'\\n'* ]]; do ((SECONDS < end)); sleep 0.5; done
}}
"""


class Administrator:
    """Has a shell on the new zone's first server."""

    def __init__(self, old: OldCloud, folder: Path) -> None:
        self.old, self.folder = old, folder
        self.environment = os.environ | {
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "HOME": str(folder),
        }

    def step(self, heading: str, block: int = 0) -> str:
        return self.type(STEPS[heading][block])

    def type(self, script: str, *, fails: bool = False) -> str:
        machines = {it.name: it.address for it in self.old.hosts}
        machines["old"] = self.old.front_end.address
        script = re.sub(r"(?<![\w-])(old|node\d)(?![\w-])", lambda it: machines[it[1]], script)
        script = re.sub(r"(.*) # until: (.*)", r"repeat '\2' \1", script)
        script = script.replace("-o oneadmin -g oneadmin ", "")
        script = script.replace(" /var/lib/one/.one/", f" {self.folder}/zone/")
        options = Host.ssh(self.old.front_end)[1:-1]  # A full host's own are only for one user.
        prelude = PRELUDE.format(options=shlex.join(options))
        done = subprocess.run(
            ["bash", "-euo", "pipefail", "-c", prelude + script],
            cwd=self.folder, env=self.environment, stdin=subprocess.DEVNULL,
            text=True, capture_output=True, check=False,
        )  # fmt: skip
        output = done.stdout + done.stderr
        assert bool(done.returncode) == fails, output[-4000:]
        return output

    @contextmanager
    def inactive_zone(self) -> Iterator[tuple[Servers, Cloud]]:
        """Follow steps 1 to 4. The commands then talk to a follower."""
        with servers.running(self.folder / "zone", self.old.lab, self._import) as zone:
            self.step("4. Start the zone")
            client = zone.client(avoiding=zone.leader()[0])
            self.environment["ONE_XMLRPC"] = client.endpoint
            yield zone, Cloud(client, self.old.lab)
            assert not zone.exceptions()

    def _import(self, zone: LocalZone) -> None:
        first = next(iter(zone.servers.values()))
        own = first.environment(
            auth_file=zone.auth_file, zone_endpoint=first.shared_endpoint, bootstrap=""
        )
        (self.folder / "one/etc").mkdir(parents=True)
        (self.folder / "one/etc/oned.conf").symlink_to(first.config.path)
        self.environment = own | self.environment | {"ONE_LOCATION": str(self.folder / "one")}
        zone.auth_file.with_name("one_key").unlink()  # as on a machine that never ran
        for heading in ("1. Make a dry run", "2. Stop OpenNebula", "3. Import"):
            self.step(heading)


@contextmanager
def watched(address: str) -> Iterator[None]:
    """Ping a Linux guest, and ask for its page, ten times a second. It must miss nothing."""
    pages, stop, client = [], threading.Event(), build_opener(ProxyHandler({}))

    def ask() -> None:
        while not stop.is_set():
            began = time.monotonic()
            try:
                with client.open(f"http://{address}/", timeout=60) as answer:
                    pages.append(json.load(answer))
            except (OSError, ValueError) as error:
                pages.append({"error": repr(error)})
            stop.wait(began + 0.1 - time.monotonic())

    asker = threading.Thread(target=ask)
    command = ["ping", "-n", "-i", "0.1", "-w", "1800", address]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as ping:
        lines: list[str] = []
        reader = threading.Thread(target=lines.extend, args=[ping.stdout])
        reader.start()
        asker.start()
        try:
            yield
            time.sleep(1)  # so that a late loss is a gap, too
        finally:
            stop.set()
            asker.join()
            ping.terminate()
            reader.join()
    answered = sorted(map(int, re.findall(r"icmp_seq=(\d+) ttl", "".join(lines))))
    print(f"{address} answered {len(answered)} pings and {len(pages)} requests")
    assert answered == list(range(1, len(answered) + 1))
    assert min(len(answered), 10 * len(pages)) > 10
    assert [it for it in pages if "error" in it] == []
    first = pages[0]
    assert [(it["booted"], it["counter"]) for it in pages] == [
        (first["booted"], first["counter"] + number) for number in range(len(pages))
    ]


def guest_of(moved, name: str) -> Guest:
    vm = moved.vms[name]
    return Guest(moved.cloud, moved.zone, vm.oid, State[vm.state])


def host_of(guest: Guest):
    name = guest.cloud.info("vm", guest.vm).findall(".//HOSTNAME")[-1].text
    return guest.cloud.lab.host(name)


def migrate(guest: Guest, *, live: bool, datastore: int = -1) -> None:
    other = 1 - guest.cloud.host_id(host_of(guest))
    guest.change("migrate", other, live, False, datastore, 0)
