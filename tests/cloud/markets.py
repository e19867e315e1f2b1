"""Marketplaces on the lab's hosts."""

from collections.abc import Iterator
from contextlib import contextmanager
from xml.etree import ElementTree as ET

from click.testing import CliRunner

from lab.cloudlab import gates
from lab.cloudlab.cloud import Cloud, settle
from lab.cloudlab.gates import Moment
from lab.cloudlab.servers import Fault, Servers
from lab.hostlab.lab import Host
from oned.cli import programs
from oned.cli.client import Client

PUBLIC_DIR, PORT = "/var/tmp/apps", 8080
READY, LOCKED, ERROR = "1", "2", "3"


def serve(host: Host, address: str) -> str:
    """Start a web server as nobody, until the host ends. Return its marketplace's template."""
    server = f"/usr/bin/python3 -m http.server -b {address} -d {PUBLIC_DIR} {PORT}"
    nobody = "setpriv --reuid=65534 --regid=65534 --clear-groups"
    script = f"""
        install -d -o oneadmin {PUBLIC_DIR}
        cd /; setsid {nobody} {server} </dev/null >/dev/null 2>&1 &
        timeout 60 bash -c 'until : </dev/tcp/{address}/{PORT}; do sleep 0.1; done' 2>/dev/null
    """
    host.run("sh", "-ec", script, user="root")
    return (
        f"MARKET_MAD=http BASE_URL=http://{address}:{PORT} PUBLIC_DIR={PUBLIC_DIR}"
        f" BRIDGE_LIST={host.address}"
    )


def allow_lan(cloud: Cloud, datastore: int) -> None:
    """Let a datastore download apps from the lab's network, which is private."""
    text = f'SAFE_ADDRESSES = "{cloud.lab.address(0)}/24"'
    cloud.call("datastore.update", datastore, text, 1)


def typed(client: Client, line: str) -> str:
    (program, *words), (user, _, password) = line.split(), client.session.partition(":")
    words += ["--endpoint", client.endpoint, "--user", user, "--password", password]
    result = CliRunner().invoke(programs.load(program), words, catch_exceptions=False)
    assert result.exit_code == 0, result.output
    return result.stdout


def wait(cloud: Cloud, kind: str, oid: int, state: str = READY) -> ET.Element:
    """Wait until an app or an image is no longer LOCKED. It must then be in this state."""
    locked = "4" if kind == "image" else LOCKED
    settle(lambda: cloud.info(kind, oid).findtext("STATE") == locked and f"{kind} {oid} is locked")
    found = cloud.info(kind, oid)
    assert found.findtext("STATE") == state, found.findtext("TEMPLATE/ERROR")
    return found


@contextmanager
def leader_killed(
    cloud: Cloud, zone: Servers, kind: str, action: str, moment: Moment
) -> Iterator[list[int]]:
    """Kill the leader at a moment of an order. The block appends the ID of the order's subject."""
    (leader, term), subjects = zone.leader(), list[int]()
    cloud.client = zone.client(avoiding=leader)
    with gates.hold_all(cloud.lab):
        yield subjects
        gate = gates.hold(cloud.lab, term, f"{kind}-{subjects[0]}", action, moment)
    with gate:
        settle(lambda: not gate.is_reached() and f"{action} has not reached its gate")
        zone.inject(Fault.KILL, leader)
        settle(lambda: gates.lowest_term(cloud.lab) == term)
    zone.heal()
