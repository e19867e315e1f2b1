"""Lists the XML elements in the replies of a real server, after it was given objects of every kind.

The server runs from a folder of sources, which may be an earlier release's. A group is a method and
the path of an element below the root, and its names are the element's children.
"""

import shlex
import sys
import tempfile
import time
import xmlrpc.client
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from string import Template
from typing import Any

from lxml import etree

from lab import processes
from oned.net import pki
from tools.releases.records import Names

CALLS = Path(__file__).with_name("xml_calls.txt")
_SETTLE_SECONDS = 8
SESSION = "oneadmin:password"
_CONFIGURATION = """
PORT = {0}
LISTEN_ADDRESS = "127.0.0.1"
ADMIN = [ LISTEN_ADDRESS = "127.0.0.1", PORT = {1} ]
PEER = [ LISTEN_ADDRESS = "127.0.0.1", PORT = {2}, DIRECTORY = "{peers}" ]
FEDERATION = [ MODE = "STANDALONE", SERVER_ID = "AUTO" ]
LOG = [ SYSTEM = "std" ]
HM_MAD = [ ARGUMENTS = "-p 0" ]
MONITORING_INTERVAL_HOST = 1
MONITORING_INTERVAL_DATASTORE = 1
"""

_ALL = (-2, -1, -1)
POOLS: dict[str, tuple[object, ...]] = {
    **dict.fromkeys(("cluster", "datastore", "group", "hook", "host", "market"), ()),
    **dict.fromkeys(("user", "vdc", "zone"), ()),
    **dict.fromkeys(("backupjob", "image", "marketapp", "secgroup", "template"), _ALL),
    **dict.fromkeys(("vmgroup", "vn", "vntemplate", "vrouter"), _ALL),
    "document": (*_ALL, 7),
    "vm": (*_ALL, -2),
}
"""The arguments that list all objects, each of which is then read too."""
_OTHER_READS: dict[str, tuple[object, ...]] = {
    **dict.fromkeys(("acl.info", "groupquota.info", "userquota.info", "system.config"), ()),
    **dict.fromkeys(("hostpool.monitoring", "serveradmin.info", "zone.raftstatus"), ()),
    **dict.fromkeys(("cluster.ha", "host.monitoring", "image.orders", "zone.migrations"), (0,)),
    "host.maintenance": (0,),
    **dict.fromkeys(("vm.ha", "vm.log", "vm.monitoring", "vm.operations", "vm.orders"), (0,)),
    "hooklog.info": (-1, -1, -1, 0),
    "vmpool.accounting": _ALL,
    "vmpool.infoextended": (*_ALL, -2),
    "vmpool.infoset": ("0,1,2", False),
    "vmpool.monitoring": (-2,),
    "vmpool.showback": (-2, -1, -1, -1, -1),
}
_BUSY = {
    "vm": "VM[STATE=3 and LCM_STATE!=3]",
    "image": "IMAGE[STATE=4]",
    "host": "HOST[STATE=0 or TEMPLATE/MAINTENANCE_STATE='EMPTYING']",
    "datastore": "DATASTORE[DS_MAD='dummy' and TOTAL_MB=0]",
    "marketapp": "MARKETPLACEAPP[STATE=2]",
    "backupjob": "BACKUPJOB[OUTDATED_VMS/ID or BACKING_UP_VMS/ID or NEXT_VM]",
    "vrouter": "VROUTER/GATEWAY[STATE!='RUNNING' or HOSTS/HOST/ROLE='STARTING']",
}


class Refused(Exception):
    """A call failed, or the server lacks its method."""


class Zone:
    """A client of one server."""

    def __init__(self, client: xmlrpc.client.ServerProxy) -> None:
        self._client = client
        self.ids: dict[str, object] = {}

    def call(self, method: str, *arguments: object, session: str = SESSION) -> Any:
        try:
            done, answer, *_ = getattr(self._client, f"one.{method}")(session, *arguments)
        except xmlrpc.client.Fault as fault:
            raise Refused(fault.faultString) from None
        if not done:
            raise Refused(answer)
        return answer

    def is_serving(self) -> bool:
        with suppress(OSError, Refused):
            return bool(self.call("zone.update", 0, "NOTE=a", 1) == 0)
        return False

    def fill(self, calls: Path = CALLS) -> list[str]:
        """Make the calls in a file. Return the refusals: an earlier release has some."""
        refusals = []
        for line in calls.read_text().replace("\n    ", " ").splitlines():
            try:
                if words := shlex.split(Template(line).substitute(self.ids), comments=True):
                    name, _, method = words[0].rpartition("=")
                    self.ids[name] = self._do(method, words[1:])
            except (Refused, KeyError) as error:
                refusals.append(f"{line.split()[0]}: {error}")
        return refusals

    def _do(self, method: str, words: list[str]) -> object:
        if method == "as":
            return self.call(words[1], *map(_value, words[2:]), session=words[0])
        if method != "wait":
            return self.call(method, *map(_value, words))
        (noun,) = words
        processes.wait_until(lambda: not self.pool(noun).xpath(_BUSY[noun]), f"each {noun} idle")
        return None

    def pool(self, noun: str) -> Any:
        return etree.fromstring(self.call(f"{noun}pool.info", *POOLS[noun]))

    def elements(self) -> Names:
        with suppress(Refused):  # Each time, since a VM costs nothing in its first second.
            self.call("vmpool.calculateshowback", -1, -1, -1, -1)
        reads = list(_OTHER_READS.items())
        for noun, arguments in POOLS.items():
            with suppress(Refused):
                ids = self.pool(noun).xpath("*[NAME]/ID/text()")
                reads += [(f"{noun}pool.info", arguments)]
                reads += [(f"{noun}.info", (int(oid),)) for oid in ids]
        found: Names = set()
        for method, arguments in reads:
            with suppress(Refused):
                found.update(
                    _below(f"one.{method}", etree.fromstring(self.call(method, *arguments)))
                )
        return found


def _value(word: str) -> object:
    with suppress(ValueError):
        return int(word)
    return {"yes": True, "no": False}.get(word, word.removeprefix("text:"))


def _below(method: str, root: Any) -> Iterator[tuple[str, str]]:
    yield method, root.tag
    for each in root.iterdescendants(etree.Element):
        path = [it.tag for it in each.iterancestors()][-2::-1]
        yield f"{method} /{'/'.join(path)}", each.tag


@contextmanager
def served(source: Path) -> Iterator[Zone]:
    """Run a new zone of one server on loopback."""
    with tempfile.TemporaryDirectory() as name:
        folder, ports = Path(name), processes.free_ports(3)
        (folder / "oned.conf").write_text(_CONFIGURATION.format(*ports, peers=folder / "peers"))
        authority = pki.create_authority(folder / "authority")
        pki.issue_server(authority, "first", hosts=("127.0.0.1",), directory=folder / "peers")
        (folder / "one_auth").write_text(SESSION)
        endpoint = f"http://127.0.0.1:{ports[0]}/RPC2"
        environment = {
            "PYTHONPATH": str(source),
            "ONE_AUTH": str(folder / "one_auth"),
            "ONED_VAR": name,
            "ONED_SERVER_ENDPOINT": endpoint,
            "ONED_SERVER_PEER": f"127.0.0.1:{ports[2]}",
            **dict.fromkeys(("ONED_SERVER_NAME", "ONED_BOOTSTRAP"), "first"),
        }
        command = [sys.executable, "-m", "oned", "serve", "-c", "oned.conf"]
        server = processes.Child(command, folder / "log", environment)
        server.start()
        try:
            with xmlrpc.client.ServerProxy(endpoint) as client:
                zone = Zone(client)
                processes.wait_until(lambda: zone.is_serving() or server.has_ended(), "serving")
                if server.has_ended():
                    raise processes.BenchmarkError((folder / "log").read_text())
                yield zone
        finally:
            server.end()


def describe(source: Path) -> Names:
    """Return the elements of a release, once its monitoring has reported and its hooks have run."""
    with served(source) as zone:
        zone.fill()
        time.sleep(_SETTLE_SECONDS)
        return zone.elements()
