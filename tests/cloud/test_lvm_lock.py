"""Two full hosts create volumes in one group at once, for a zone of real servers."""

from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from lab.cloudlab import servers
from lab.cloudlab.cloud import Cloud, settle
from lab.cloudlab.servers import Fault
from lab.hostlab.hosts import Host
from lab.hostlab.lab import Lab
from lab.hostlab.lvm import San
from tests.cloud import lvm_cloud

pytestmark = [pytest.mark.integration, pytest.mark.timeout(1800)]

DATASTORE, GROUP = 100, "vg-one-100"
READY = "1"
ARCHIVE = "/etc/lvm/archive"
_KILL_CALLERS = """
sudo=$(ps -o ppid=,args= -C lvm | awk '/lvcreate/ {print $1}')
agent=$(ps -o ppid= -p $sudo)
kill -9 $agent $sudo
"""


@pytest.fixture(scope="module")
def lab(san: San) -> Iterator[Lab]:
    with lvm_cloud.cleared(san) as lab:
        san.add_group(GROUP)
        for host in lab.hosts:
            host.run("rm", "-rf", ARCHIVE, user="root")
        yield lab


@contextmanager
def hanging_changes(host: Host) -> Iterator[None]:
    """Hold LVM's own local lock for reading, so that a command which writes blocks."""
    command = ("flock", "--shared", f"/run/lock/lvm/V_{GROUP}", "sleep", "infinity")
    host.run("systemd-run", "--collect", "--unit=reader", *command, user="root")
    try:
        yield
    finally:
        host.run("systemctl", "stop", "reader", user="root")


def is_creating(host: Host) -> bool:
    return "lvm lvcreate" in host.run("sh", "-c", "ps -o args= -C lvm || true")


def create(cloud: Cloud, host: Host, name: str) -> int:
    """Have this host create an image. A persistent one is thin."""
    cloud.call("datastore.update", DATASTORE, f"BRIDGE_LIST={host.address}", 1)
    text = f"NAME={name} TYPE=DATABLOCK SIZE=4 PERSISTENT={'YES' if 'thin' in name else 'NO'}"
    return int(cloud.call("image.allocate", text, DATASTORE))


def wait_for_output(cloud: Cloud, image: int, wanted: str) -> None:
    settle(lambda: wanted not in (found := cloud.call("image.orders", image)) and found)


def changed_versions(host: Host) -> set[str]:
    """LVM archives each version of the metadata before it changes it, and some that it reads."""
    script = f"grep -LE 'executing .(lvs|vgs|vgck) ' {ARCHIVE}/{GROUP}_*.vg | xargs grep -h seqno"
    return set(host.run("sh", "-c", script, user="root").splitlines())


def test_two_hosts_take_turns_although_an_agent_and_the_leader_die(
    lab: Lab, san: San, tmp_path_factory: pytest.TempPathFactory
) -> None:
    first, second = lab.hosts
    with servers.running(tmp_path_factory.mktemp("zone"), lab) as zone:
        zone.configure(lambda _: lvm_cloud.TIMEOUTS)
        leader, _ = zone.leader()
        cloud = Cloud(zone.client(avoiding=leader), lab)
        text = f"DS_MAD=lvm TM_MAD=lvm BRIDGE_LIST={first.address}"
        assert cloud.ensure("datastore", "san", text, -1) == DATASTORE
        settle(lambda: cloud.info("datastore", DATASTORE).findtext("TOTAL_MB") == "0")

        with hanging_changes(first):
            images = [create(cloud, first, "thick-1")]
            settle(lambda: not is_creating(first))
            images += [create(cloud, second, it) for it in ("thick-2", "thin-2")]
            wait_for_output(cloud, images[1], f"{GROUP}, which {first.address} holds")
            # Only lvm itself is left to keep the lock.
            first.run("sh", "-ec", _KILL_CALLERS, user="root")
            zone.inject(Fault.KILL, leader)
            wait_for_output(cloud, images[1], f"{GROUP}, which {first.address} holds")
            assert is_creating(first)
            assert not second.run("lvs", "--noheadings", GROUP, user="root").strip()

        images.append(create(cloud, first, "thin-1"))
        settle(lambda: [it for it in images if cloud.info("image", it).findtext("STATE") != READY])
        assert not zone.exceptions()

    names = [f"img-one-{it}" for it in images]
    expected = {f"{GROUP}/{it}" for it in (*names, *(f"{it}-pool" for it in names[2:]))}
    assert san.volumes().keys() == expected
    assert not any(map(san.active, lab.hosts))
    second.run("vgck", GROUP, user="root")
    own, other = map(changed_versions, lab.hosts)
    assert own
    assert other
    assert own.isdisjoint(other)
