"""Guests leave their hosts and return on others, while leaders die."""

from pathlib import Path

import pytest

from lab.cloudlab.cloud import DATASTORES, Cloud, settle, vm_template, with_start_script
from lab.cloudlab.gates import Moment
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers
from lab.hostlab import guests
from lab.processes import wait_until
from oned.model.pools.encryption import AttributeCipher
from oned.model.vm_states import State
from oned.resources.vms.records import envelope

pytestmark = [pytest.mark.integration, pytest.mark.timeout(500)]


def stored(guest: Guest) -> list[Path]:
    return list(guest.cloud.lab.hosts[0].path(DATASTORES).glob(f"*/stored/{guest.vm}-*"))


def deploy(guest: Guest, host: int, datastore: int = -1) -> None:
    guest.state = State.RUNNING
    guest.call("deploy", guest.cloud.host_id(guest.cloud.lab.hosts[host]), False, datastore)


def test_a_stopped_guest_continues_on_another_host(cloud: Cloud, zone: Servers) -> None:
    template = vm_template(cloud.import_image("linux", guests.linux()), guests.LINUX_MEMORY_MB)
    guest = Guest.boot(cloud, zone, f"{template} GRAPHICS = [TYPE = vnc]")
    before = guest.page()
    with guest.leader_killed("store", Moment.AFTER):
        guest.begin("stop", State.STOPPED)
    (directory,) = stored(guest)
    assert (directory / "checkpoint").exists()
    assert not cloud.lab.hosts[1].path(f"{DATASTORES}/0/{guest.vm}").exists()

    with guest.leader_killed("fetch", Moment.AFTER):
        deploy(guest, 0, cloud.system_datastore("other", "ssh"))
    after = guest.page()
    assert after["boots"] == 1
    assert after["counter"] > before["counter"]
    settle(lambda: stored(guest))


def test_an_undeployed_vm_keeps_all_its_files(cloud: Cloud, zone: Servers) -> None:
    image, host = cloud.import_image("own", guests.tiny(), "PERSISTENT = YES"), cloud.lab.hosts[1]
    guest = Guest.boot(cloud, zone, vm_template(image))
    cloud.wait_for_boot(guest.vm)
    nested = f"{DATASTORES}/0/{guest.vm}/state/of it"
    host.run("install", "-D", "-o", "oneadmin", "/etc/passwd", nested)
    host.run("chown", "oneadmin", str(Path(nested).parent))
    host.run("touch", f"{DATASTORES}/0/{guest.vm}/disk.7")
    with guest.leader_killed("delete", Moment.BEFORE):
        guest.begin("undeploy", State.UNDEPLOYED)
    assert cloud.boots(guest.vm) == []

    with guest.leader_killed("fetch", Moment.BEFORE):
        deploy(guest, 1)
    cloud.wait_for_boot(guest.vm, 2)
    assert "oneadmin" in host.path(nested).read_text()
    settle(lambda: stored(guest))
    assert [it.name for it in host.path(DATASTORES).glob(f"0/{guest.vm}.aside-*/*")] == ["disk.7"]

    guest.act("undeploy-hard", State.UNDEPLOYED)
    guest.act("terminate", State.DONE)
    assert guests.tiny_boots(cloud.image_file(image)) == 2
    settle(lambda: [it.name for kept in stored(guest) for it in kept.iterdir()] != ["state"])


def test_the_record_follows_the_files_or_is_a_problem(cloud: Cloud, zone: Servers) -> None:
    def is_listed() -> bool:
        problems = zone.local.wait_for_leader()[1]["problems"]
        return any(problem["name"] == "vm_records" for problem in problems)

    guest = Guest.boot(cloud, zone, vm_template(cloud.import_image("tiny", guests.tiny())))
    file = cloud.lab.hosts[1].path(f"{DATASTORES}/0/{guest.vm}/.record")
    key = AttributeCipher((zone.local.directory / "one_key").read_text())

    def recorded_state() -> State:
        return envelope.unseal(key, file.read_text().strip()).vm().lifecycle_state

    settle(lambda: recorded_state() is not State.RUNNING)
    file.unlink()
    file.mkdir()
    guest.act("poweroff-hard", State.POWEROFF)
    guest.act("resume", State.RUNNING)
    wait_until(is_listed, "the problem is listed", 120)
    file.rmdir()
    guest.act("undeploy-hard", State.UNDEPLOYED)
    file = stored(guest)[0] / ".record"
    settle(lambda: recorded_state() is not State.UNDEPLOYED or is_listed())
    guest.act("terminate", State.DONE)
    settle(lambda: stored(guest))


def test_files_on_shared_storage_stay_there(cloud: Cloud, zone: Servers) -> None:
    template = vm_template(cloud.import_image("tiny", guests.tiny()))
    guest = Guest.boot(cloud, zone, template, cloud.system_datastore("shared", "shared"))
    (disk,) = cloud.lab.shared.glob(f"*/{guest.vm}/disk.0")
    settle(lambda: guests.tiny_boots(disk) != 1)
    guest.act("undeploy-hard", State.UNDEPLOYED)
    guest.act("resume", State.RUNNING)
    settle(lambda: guests.tiny_boots(disk) != 2)
    guest.act("stop", State.STOPPED)
    assert not stored(guest)
    guest.act("terminate", State.DONE)
    assert not disk.parent.exists()


WRONG_CLOCK = rb"""#!/bin/sh
cat >/www/cgi-bin/clock <<'END'
#!/bin/sh
printf 'Content-Type: application/json\r\n\r\n{"year": %s}' "$(date +%Y)"
END
chmod +x /www/cgi-bin/clock
date -s 2001-01-01
qemu-ga --path /dev/vport* --statedir /run &
"""


def test_the_clock_is_set_after_a_resume(cloud: Cloud, zone: Servers) -> None:
    template = vm_template(cloud.import_image("linux", guests.linux()), guests.LINUX_MEMORY_MB)
    template = with_start_script(template, WRONG_CLOCK) + "FEATURES = [GUEST_AGENT = YES]"
    guest = Guest.boot(cloud, zone, template)
    name = f"one-{guest.vm}"
    guest.page()
    settle(lambda: "'connected'" not in (it := cloud.lab.hosts[1].virsh("dumpxml", name)) and it)
    assert guests.page(cloud.address(guest.vm), "/cgi-bin/clock") == {"year": 2001}
    guest.act("suspend", State.SUSPENDED)
    guest.act("resume", State.RUNNING)
    guest.page()
    assert guests.page(cloud.address(guest.vm), "/cgi-bin/clock")["year"] > 2001
