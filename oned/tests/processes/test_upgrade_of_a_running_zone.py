"""A zone goes to this release and back, server by server, while a client writes."""

from __future__ import annotations

import contextlib
import functools
import os
import signal
import subprocess
import sys
import time
import xmlrpc.client
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from local_zone import LocalZone, Writer

from lab import history

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

WITH_VMS = "e20b589"
"""Release 0.2."""
WITHOUT_VMS = "982e504"
"""The last commit with level 2."""
FORMER = "9ca5bcc"
"""The commit before the zone had levels."""
OLDER = "451b6f1"
"""A release that abandons its database for an entry that it does not know."""

PRESENT = str(history.ROOT / "oned" / "src")
SECONDS = 60
PAUSE_SECONDS = 10.0
"""Without an acknowledged write: far above any election, on a machine that does much else."""


@pytest.fixture(scope="module")
def source_of(tmp_path_factory):
    """A former release's source, from this repository's history."""

    @functools.cache
    def extract(commit: str) -> str:
        directory = tmp_path_factory.mktemp("former")
        try:
            history.extract(commit, directory, "oned/src")
        except history.UnknownCommit as error:
            pytest.skip(str(error))
        return str(directory / "oned" / "src")

    return extract


class MixedZone(LocalZone):
    """Servers of two releases."""

    def start_missing(self, source: str) -> None:
        """Start what is down, from a release's source."""
        done = subprocess.run(
            [sys.executable, "-m", "oned", "zone", "up", "--servers", "3", "--dir", self.directory],
            env=os.environ | {"PYTHONPATH": source},
            capture_output=True,
            text=True,
            timeout=2 * SECONDS,
            check=False,
        )
        assert done.returncode == 0, done.stdout + done.stderr

    def replace(self, name: str, source: str, while_stopped: Callable[[], object] = int) -> None:
        """Stop a server and start it from another release's source, once it has what all have."""
        server = self.named(name)
        process = os.pidfd_open(server["pid"])
        signal.pidfd_send_signal(process, signal.SIGTERM)
        os.close(process)
        self.until(lambda: not Path(f"/proc/{server['pid']}").exists(), f"{name} stops")
        while_stopped()
        self.start_missing(source)
        self.until(self.is_whole, f"{name} is back")

    def named(self, name: str) -> dict:
        return next(each for each in self.listed() if each["name"] == name)

    def order(self, leaders_turn: int) -> list[str]:
        """The servers' names, the leader at this place."""
        leader = self.leader()["name"]
        names = [each["name"] for each in self.listed() if each["name"] != leader]
        return [*names[:leaders_turn], leader, *names[leaders_turn:]]

    def call(self, name: str, *arguments: object) -> object:
        """A call with oneadmin's rights; its error is raised."""
        with xmlrpc.client.ServerProxy(self.leader()["endpoint"]) as client:
            done, answer, *_ = getattr(client, name)(self.session, *arguments)
        if not done:
            raise RuntimeError(answer)
        return answer

    def is_whole(self) -> bool:
        """Whether the leader hears three voters."""
        members = (self.status(self.leader()) or {"members": []})["members"]
        return sum(
            each["voter"] and (each["last_contact_seconds"] or 0) < 1 for each in members
        ) == len(self.listed())

    @staticmethod
    def until(condition: Callable[[], object], what: str) -> None:
        end = time.monotonic() + SECONDS
        while not condition():
            assert time.monotonic() < end, f"not in time: {what}"
            time.sleep(0.05)


@contextlib.contextmanager
def written_to(zone: MixedZone) -> Iterator[Writer]:
    """A client writes all along; what it was told is there on all servers afterwards."""
    writer = Writer(zone, 1)
    writer.start()
    try:
        yield writer
        writer.stop()
        assert writer.failure is None
        assert writer.acknowledged
    finally:
        writer.stopping.set()
        zone.down()
    tables = [zone.tables(each["name"]) for each in zone.listed()]
    assert tables[0] == tables[1] == tables[2]
    kept = {row[0] for row in tables[0]["document_pool"]}
    assert writer.acknowledged.keys() <= kept


@pytest.mark.parametrize("leaders_turn", [0, 1, 2])
@pytest.mark.parametrize("commit", [FORMER, OLDER])
def test_upgrade_in_any_order_while_the_leader_is_killed(tmp_path, source_of, commit, leaders_turn):
    former = source_of(commit)
    zone = MixedZone(tmp_path / "zone")
    zone.start_missing(former)
    with written_to(zone) as writer:
        first, second, third = zone.order(leaders_turn)
        zone.replace(first, PRESENT)
        leader = zone.leader()
        zone.kill(leader)
        zone.start_missing(PRESENT if leader["name"] == first else former)
        zone.until(zone.is_whole, "the killed leader is back")
        zone.replace(second, PRESENT)
        if zone.leader()["name"] != third:
            with pytest.raises(RuntimeError, match=third):
                zone.call("one.cluster.allocate", "early")
        zone.replace(third, PRESENT)
        assert time.monotonic() - writer.last_success < PAUSE_SECONDS

        zone.until(lambda: zone.call("one.zone.level") > 1, "the level is raised")
        cluster = zone.call("one.cluster.allocate", "rack")
        assert cluster == 100
        assert zone.call("one.host.allocate", "host-1", "kvm", "kvm", cluster) == 0


def test_a_zone_with_hosts_and_groups_gets_datastores(tmp_path, source_of):
    zone = MixedZone(tmp_path / "zone")
    zone.start_missing(source_of(WITHOUT_VMS))
    with written_to(zone):
        zone.call("one.host.allocate", "host-1", "dummy", "dummy", -1)
        zone.call("one.cluster.rename", 0, "main")
        for name in zone.order(0):
            assert zone.call("one.zone.level") == 2
            zone.call("one.group.allocate", f"before-{name}")
            zone.replace(name, PRESENT)
        zone.until(lambda: zone.call("one.zone.level") > 2, "the level is raised")
        assert (
            "<NAME>main</NAME><HOSTS><ID>0</ID></HOSTS><DATASTORES><ID>0</ID><ID>1</ID><ID>2</ID>"
        ) in zone.call("one.cluster.info", 0)
        assert zone.call("one.acl.info").count("DATASTORE/* USE") == 4
        zone.call("one.datastore.update", 1, "DS_MAD=dummy", 1)
        image = zone.call("one.image.allocate", "NAME=disk\nSIZE=1", 1)
        for noun, oid, expected in (
            ("image", image, "<STATE>1</STATE>"),
            ("host", 0, "<STATE>2</STATE>"),
        ):
            info = functools.partial(zone.call, f"one.{noun}.info", oid)
            zone.until(lambda info=info, text=expected: text in info(), f"the {noun} is ready")


def test_leaders_of_both_releases_operate_each_others_vms(tmp_path, source_of):
    zone = MixedZone(tmp_path / "zone")
    zone.start_missing(source_of(WITH_VMS))

    def reach(vm, state):
        zone.until(lambda: state in zone.call("one.vm.info", vm), f"VM {vm} has {state}")

    def create(attributes):
        devices = "DISK=[IMAGE=disk] NIC=[NETWORK=lan] CONTEXT=[NETWORK=true]"
        vm = zone.call("one.vm.allocate", f"CPU=0.125 VCPU=2 {devices} {attributes}", False)
        reach(vm, "<LCM_STATE>3<")
        return vm

    def restart_and_terminate(vm):
        zone.call("one.vm.update", vm, "LABELS=mixed", 1)
        states = {"poweroff": "<STATE>8<", "resume": "<LCM_STATE>3<", "terminate": "<STATE>6<"}
        for action, state in states.items():
            zone.call("one.vm.action", action, vm)
            reach(vm, state)

    def promote(name):
        zone.call("one.zone.transferleader", 0, zone.status(zone.named(name))["server_id"])
        assert zone.leader()["name"] == name

    with written_to(zone):
        zone.call("one.host.allocate", "host-1", "dummy", "dummy", -1)
        zone.call("one.datastore.update", 1, "DS_MAD=dummy", 1)
        zone.call("one.image.allocate", "NAME=disk SIZE=1", 1)
        zone.call("one.vn.allocate", "NAME=lan VN_MAD=dummy BRIDGE=br0 AR=[TYPE=ETHER,SIZE=9]", -1)
        old = create("MEMORY=64 GRAPHICS=[TYPE=vnc, RANDOM_PASSWD=maybe]")
        first, second, third = zone.order(2)
        zone.replace(first, PRESENT)
        promote(first)
        restart_and_terminate(old)
        new = create('MEMORY="1 GB" GRAPHICS=[TYPE=vnc, RANDOM_PASSWD=true]')
        promote(third)
        restart_and_terminate(new)
        with xmlrpc.client.ServerProxy(zone.named(first)["endpoint"]) as follower:
            assert "<STATE>6<" in follower.one.vm.info(zone.session, new)[1]
        zone.replace(second, PRESENT)
        zone.replace(third, PRESENT)
        assert "<MEM_USAGE>0</MEM_USAGE><CPU_USAGE>0<" in zone.call("one.host.info", 0)
        assert "<USED_LEASES>0<" in zone.call("one.vn.info", 0)


@pytest.mark.parametrize(
    ("commit", "leaders_turn"), [(FORMER, 2), (OLDER, 0), (OLDER, 1), (OLDER, 2)]
)
def test_downgrade_while_the_level_is_held(tmp_path, source_of, commit, leaders_turn):
    former = source_of(commit)
    zone = MixedZone(tmp_path / "zone")
    zone.start_missing(former)
    with written_to(zone) as writer:
        *others, last = zone.order(leaders_turn)
        for name in others:
            zone.replace(name, PRESENT)
        zone.replace(last, PRESENT, lambda: zone.call("one.zone.holdlevel", 0, True))
        for name in zone.order(leaders_turn):
            # From this server: the leader may be of the former release by now, which has no levels.
            assert zone.status(zone.named(name))["level"]["zone"] == 1
            zone.replace(name, former)
            assert time.monotonic() - writer.last_success < PAUSE_SECONDS
