"""A zone goes to this release and back, server by server, while a client writes."""

import functools
import subprocess
import sys
import time
import xmlrpc.client
from datetime import UTC, datetime
from pathlib import Path

import pytest

from tests.oned.processes.mixed_zone import PRESENT, MixedZone, written_to

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

WITH_VMS = "e20b589"
"""Release 0.2."""
WITHOUT_VMS = "982e504"
"""The last commit with level 2."""
FORMER = "9ca5bcc"
"""The commit before the zone had levels."""
OLDER = "451b6f1"
"""A release that abandons its database for an entry that it does not know."""

PAUSE_SECONDS = 10.0
"""Without an acknowledged write: far above any election, on a machine that does much else."""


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


@pytest.mark.parametrize("commit", [OLDER, WITH_VMS])
def test_the_log_is_archived_while_former_releases_follow_and_lead(tmp_path, source_of, commit):
    zone, archive = MixedZone(tmp_path / "zone"), tmp_path / "archive"
    archive.mkdir()
    zone.start_missing(source_of(commit))

    def write(name):
        zone.call("one.document.allocate", f"NAME={name}", 8)
        return datetime.now(UTC)

    def lead_and_archive():
        zone.promote(new)
        now = datetime.now(UTC).isoformat()
        status = functools.partial(zone.status, zone.named(new))
        zone.until(lambda: (((status() or {}).get("archive") or {}).get("until") or "") > now, "it")

    with written_to(zone):
        new, old, _ = zone.order(2)
        with (zone.directory / new / "oned.conf").open("a") as file:
            file.write(f'\nARCHIVE = [ LOCATION = "{archive}", INTERVAL = 1 ]\n')
        zone.replace(new, PRESENT)
        lead_and_archive()
        between = write("first")
        write("second")
        zone.promote(old)
        write("unstamped")
        lead_and_archive()
    for name, target, expected in (
        ("early", ("--time", between.isoformat()), {"first"}),
        ("late", ("--latest",), {"first", "second", "unstamped"}),
    ):
        copy = zone.directory / name / "one.db"
        onedb = Path(sys.executable).with_name("onedb")
        subprocess.run([onedb, "restore", archive, "-s", copy, *target], check=True)
        names = {row[1] for row in zone.tables(name)["document_pool"]}
        assert {each for each in names if "writer" not in each} == expected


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

    with written_to(zone):
        zone.call("one.host.allocate", "host-1", "dummy", "dummy", -1)
        zone.call("one.datastore.update", 1, "DS_MAD=dummy", 1)
        zone.call("one.image.allocate", "NAME=disk SIZE=1", 1)
        zone.call("one.vn.allocate", "NAME=lan VN_MAD=dummy BRIDGE=br0 AR=[TYPE=ETHER,SIZE=9]", -1)
        old = create("MEMORY=64 GRAPHICS=[TYPE=vnc, RANDOM_PASSWD=maybe]")
        first, second, third = zone.order(2)
        zone.replace(first, PRESENT)
        zone.promote(first)
        restart_and_terminate(old)
        new = create('MEMORY="1 GB" GRAPHICS=[TYPE=vnc, RANDOM_PASSWD=true]')
        zone.promote(third)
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
