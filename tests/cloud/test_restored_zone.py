"""A restored zone leaves alone what its hosts have done since: real servers and real guests."""

import math
import sqlite3
from collections.abc import Iterator
from contextlib import closing, contextmanager
from datetime import UTC, datetime
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest

from lab.cloudlab import gates
from lab.cloudlab.cloud import DATASTORES, NAME, RECOVER, Cloud, settle, vm_template
from lab.cloudlab.gates import Moment
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Fault, Servers
from lab.hostlab import guests
from oned.cli.client import ClientError
from oned.cli.server import local_commands
from oned.cli.server.local_zone import LocalZone
from oned.controller.comparer import REFRESH_SECONDS
from oned.model.activation import Copy
from oned.model.vm_states import State
from tests.cloud.restored_zones import COPY, give_keys, obeyed, onedb, prepare_copy, restore

pytestmark = [pytest.mark.integration, pytest.mark.timeout(580)]

CONSOLE = "GRAPHICS = [TYPE = vnc]"


def console_port(cloud: Cloud, vm: int) -> str:
    return cloud.info("vm", vm).findtext("TEMPLATE/GRAPHICS/PORT", "")


def assert_reserved(cloud: Cloud, template: str, vm: int, address: str, port: str) -> None:
    """A new VM gets neither the ID, nor the address, nor the port of a guest on the second host."""
    with pytest.raises(ClientError, match="Cannot get IP/MAC lease"):
        cloud.call("vm.allocate", f"{template} NIC = [NETWORK = {NAME}, IP = {address}]", True)
    new = cloud.call("vm.allocate", f"{template} GRAPHICS = [TYPE = vnc, PORT = {port}]", True)
    assert new > vm
    with pytest.raises(ClientError, match="VNC port already assigned"):
        cloud.call("vm.deploy", new, cloud.host_id(cloud.lab.hosts[1]), False, 0)


def remove_unknown(cloud: Cloud, vm: int) -> None:
    """Delete a stopped guest's files on the second host. The zone then releases its holds."""
    cloud.lab.hosts[1].run("rm", "-r", f"{DATASTORES}/0/{vm}")
    settle(lambda: f"<ID>{vm}</ID>" in cloud.call("zone.differences", 0), 2 * REFRESH_SECONDS[1])


def wait_for_zombie(cloud: Cloud, host: int, vm: int) -> None:
    oid = cloud.host_id(cloud.lab.hosts[host])
    settle(lambda: f"one-{vm}" not in cloud.info("host", oid).findtext(".//ZOMBIES", ""))


def test_a_restore_to_a_time_names_the_later_vms_and_harms_none(
    cloud: Cloud, zone: Servers, tmp_path: Path
) -> None:
    zone.configure(lambda _: f'ARCHIVE = [ LOCATION = "{tmp_path}", INTERVAL = 1 ]')
    settle(lambda: not list(tmp_path.glob("*/base/*.bck")))
    tiny = vm_template(cloud.import_image("tiny", guests.tiny()))
    linux = vm_template(cloud.import_image("linux", guests.linux()), guests.LINUX_MEMORY_MB)
    resumed = Guest.boot(cloud, zone, tiny)
    cloud.wait_for_boot(resumed.vm)
    waiting = int(cloud.call("vm.allocate", f'{tiny} SCHED_REQUIREMENTS = "ID = -1"', False))
    with gates.hold(
        cloud.lab, zone.leader()[1], f"vm-{resumed.vm}", "destroy", Moment.AFTER
    ) as gate:
        resumed.begin("undeploy-hard", State.UNDEPLOYED)
        settle(lambda: not gate.is_reached())
        point = datetime.now(UTC)

    resumed.wait()
    resumed.state = State.RUNNING
    resumed.change("deploy", cloud.host_id(cloud.lab.hosts[1]), False, 0)
    cloud.call("vm.deploy", waiting, cloud.host_id(cloud.lab.hosts[0]), False, 0)
    cloud.wait_for_boot(resumed.vm, 2)
    cloud.wait_for_boot(waiting)
    later = Guest.boot(cloud, zone, f"{linux} {CONSOLE} NAME = later")
    before, address, port = later.page(), cloud.address(later.vm), console_port(cloud, later.vm)
    end = datetime.now(UTC)
    settle(
        lambda: datetime.fromisoformat(zone.local.wait_for_leader()[1]["archive"]["until"]) < end
    )
    running = {run.start for run in cloud.lab.runs() if run.stop == math.inf}

    said = restore(cloud, zone, tmp_path, "--time", point.isoformat())
    host = cloud.lab.hosts[1]
    assert "<NAME>later</NAME><KIND>later</KIND>" in cloud.call("zone.differences", 0)
    assert f"wait for 'onevm recover': {resumed.vm}\n" in said
    assert_reserved(cloud, tiny, later.vm, address, port)
    wait_for_zombie(cloud, 1, later.vm)
    wait_for_zombie(cloud, 0, waiting)
    cloud.wait_for_vm(waiting, State.HOLD)
    with pytest.raises(ClientError, match="locked"):
        cloud.call("vm.action", "release", waiting)
    orders = lambda: ET.fromstring(cloud.call("vm.orders", resumed.vm))  # noqa: E731
    settle(lambda: "Held back" not in orders().findtext(".//OUTPUT", ""))
    Guest.boot(cloud, zone, f"{tiny} {CONSOLE}").act("terminate-hard", State.DONE)

    after = guests.wait_for_page(address)
    assert (after["boots"], after["counter"] > before["counter"]) == (1, True)
    assert {run.start for run in cloud.lab.runs() if run.stop == math.inf} == running
    assert cloud.boots(resumed.vm) == [2]
    assert not list(host.path(f"{DATASTORES}/0").glob("*.aside-*"))

    cloud.call("vm.recover", resumed.vm, RECOVER["failure"])
    cloud.wait_for_vm(resumed.vm, State.RUNNING)
    assert cloud.boots(resumed.vm) == [2]
    cloud.call("vm.unlock", waiting)
    host.virsh("destroy", f"one-{later.vm}")
    remove_unknown(cloud, later.vm)
    for server in zone.local.servers.values():  # The next restore must find no later data.
        lines = server.config.path.read_text().splitlines(keepends=True)
        server.config.path.write_text("".join(line for line in lines if str(tmp_path) not in line))


def test_a_guest_that_only_its_host_knows_keeps_its_address_and_port(
    cloud: Cloud, zone: Servers, tmp_path: Path
) -> None:
    tiny = vm_template(cloud.import_image("tiny", guests.tiny()))
    onedb(zone.local, zone.leader()[0], "backup", tmp_path / "zone.bck")
    later = Guest.boot(cloud, zone, f"{tiny} {CONSOLE}")
    address, port = cloud.address(later.vm), console_port(cloud, later.vm)
    cloud.wait_for_boot(later.vm)

    cloud.lab.hosts[1].cut()
    try:
        restore(cloud, zone, tmp_path / "zone.bck")
        settle(lambda: "<STATE>WAITING<" not in cloud.call("zone.differences", 0))
        with pytest.raises(ClientError, match=f"--give-up {cloud.lab.hosts[1].address}"):
            cloud.call("vm.allocate", tiny, True)
        zone.inject(Fault.KILL, zone.leader()[0])
        zone.heal()
    finally:
        cloud.lab.hosts[1].heal()
    settle(lambda: "<STATE>COMPARED<" not in cloud.call("zone.differences", 0))
    network = cloud.find("vn", NAME)
    settle(
        lambda: address not in [it.text for it in cloud.info("vn", network).iterfind(".//LEASE/IP")]
    )
    assert_reserved(cloud, tiny, later.vm, address, port)
    assert cloud.boots(later.vm) == [1]
    assert "Total errors found: 0" in onedb(zone.local, "server-0", "fsck")

    cloud.lab.hosts[1].virsh("destroy", f"one-{later.vm}")
    new = cloud.call("vm.allocate", f"{tiny} GRAPHICS = [TYPE = vnc, PORT = {port}]", True)
    settle(lambda: cloud.call("vm.deploy", new, cloud.host_id(cloud.lab.hosts[1]), False, 0) != new)
    cloud.wait_for_boot(new)
    remove_unknown(cloud, later.vm)


def test_kept_servers_go_back_in_time_while_their_leader_has_the_hosts(
    cloud: Cloud, zone: Servers, tmp_path: Path
) -> None:
    guest = Guest.boot(cloud, zone, vm_template(cloud.import_image("tiny", guests.tiny())))
    cloud.wait_for_boot(guest.vm)
    leader, before = zone.leader()[0], obeyed(cloud)
    onedb(zone.local, leader, "backup", tmp_path / "zone.bck")
    follower = next(name for name in zone.local.servers if name != leader)
    zone.inject(Fault.KILL, follower)
    onedb(zone.local, follower, "restore", tmp_path / "zone.bck", "--force", "--keep-servers")
    zone.heal()
    settle(lambda: obeyed(cloud) & before)
    cloud.client = zone.client()
    settle(lambda: "<STATE>COMPARED<" not in cloud.call("zone.differences", 0))
    assert cloud.boots(guest.vm) == [1]
    guest.act("poweroff-hard", State.POWEROFF)


@contextmanager
def copied(zone: Servers, backup: Path, directory: Path) -> Iterator[LocalZone]:
    """Restore a zone of one server that cannot reach the original's servers. Do not start it."""
    copy = prepare_copy(zone, directory)
    onedb(copy, COPY, "restore", backup, "--first-server")
    with closing(sqlite3.connect(directory / COPY / "var/one.db")) as database, database:
        database.execute("UPDATE system_attributes SET body=?2 WHERE name=?1", Copy().row())
    try:
        yield copy
    finally:
        copy.save()
        local_commands.down(directory)


def wait_for_phase(copy: LocalZone, phase: str) -> str:
    settle(lambda: copy.wait_for_leader()[1]["activation"] != phase)
    return str(copy.wait_for_leader()[1]["activation_advice"])


@pytest.mark.parametrize("has_keys", [True, False])
def test_connected_hosts_keep_a_copy_inactive(
    cloud: Cloud, zone: Servers, tmp_path: Path, has_keys: bool
) -> None:
    """Also if they accept the copy's key only after it has become active."""
    tiny = vm_template(cloud.import_image("tiny", guests.tiny()))
    onedb(zone.local, zone.leader()[0], "backup", tmp_path / "zone.bck")
    before = obeyed(cloud)
    with copied(zone, tmp_path / "zone.bck", tmp_path / "copy") as copy:
        if has_keys:
            give_keys(zone, copy)
        copy.start(COPY)
        if not has_keys:
            wait_for_phase(copy, "active")
            give_keys(zone, copy)
        assert "is connected to a leader" in wait_for_phase(copy, "inactive")
        Guest.boot(cloud, zone, tiny).act("terminate-hard", State.DONE)
        assert obeyed(cloud) == before


def test_a_zone_that_fell_silent_is_replaced_without_a_command(
    cloud: Cloud, zone: Servers, tmp_path: Path
) -> None:
    """As after a power cut, its agents still run and their connections are open."""
    guest = Guest.boot(cloud, zone, vm_template(cloud.import_image("tiny", guests.tiny())))
    cloud.wait_for_boot(guest.vm)
    onedb(zone.local, zone.leader()[0], "backup", tmp_path / "zone.bck")
    before = obeyed(cloud)
    with copied(zone, tmp_path / "zone.bck", tmp_path / "copy") as copy:
        give_keys(zone, copy)
        for name in zone.local.servers:
            zone.inject(Fault.PAUSE, name)
        copy.start(COPY)
        wait_for_phase(copy, "active")
        taken = Cloud(copy.client(copy.servers[COPY].endpoint), cloud.lab)
        settle(lambda: "<STATE>COMPARED<" not in taken.call("zone.differences", 0))
        taken.call("vm.action", "poweroff-hard", guest.vm)
        taken.wait_for_vm(guest.vm, State.POWEROFF)
        settle(lambda: obeyed(cloud) & before)
        onedb(copy, COPY, "backup", tmp_path / "copy.bck")
    restore(cloud, zone, tmp_path / "copy.bck")
