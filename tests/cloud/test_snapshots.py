"""Guests see their disks grow and go back in time, while leaders die."""

import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from lab.cloudlab.cloud import DATASTORES, Cloud, settle, vm_template, with_start_script
from lab.cloudlab.gates import Moment
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers
from lab.hostlab import guests
from oned.model.vm_states import State
from tests.cloud import markets
from tests.cloud.old_hosts import also_on_old_hosts

pytestmark = [pytest.mark.integration, pytest.mark.timeout(500)]

START_SCRIPT = rb"""#!/bin/sh
printf '#!/bin/sh\necho "$1" >>/run/freezes' >/www/hook
cat >/www/cgi-bin/freezes <<'END'
#!/bin/sh
printf 'Content-Type: application/json\r\n\r\n{"count": %s}' "$(grep -c freeze /run/freezes)"
END
chmod +x /www/hook /www/cgi-bin/freezes
qemu-ga --path /dev/vport* --statedir /run --fsfreeze-hook=/www/hook &
"""


def migrate(guest: Guest, host: int, *, live: bool, datastore: int = -1) -> None:
    target = guest.cloud.host_id(guest.cloud.lab.hosts[host])
    guest.change("migrate", target, live, False, datastore, 0)


@also_on_old_hosts
def test_a_running_guest_grows_and_goes_back(cloud: Cloud, zone: Servers, tmp_path: Path) -> None:
    file = tmp_path / "linux.qcow2"
    subprocess.run(["qemu-img", "convert", "-O", "qcow2", guests.linux(), file], check=True)
    template = vm_template(cloud.import_image("qcow2", file), guests.LINUX_MEMORY_MB)
    template = with_start_script(template, START_SCRIPT)
    extra = "GRAPHICS = [TYPE = vnc, PASSWD = secret] FEATURES = [GUEST_AGENT = YES]"
    guest = Guest.boot(cloud, zone, template + extra)
    guest.page()
    with guest.leader_killed("resize-disk", Moment.AFTER):
        guest.call("diskresize", 0, "300")
    guest.shows(lambda details: details["disks"]["vda"]["size_mb"] == 300)
    guest.change("disksnapshotcreate", 0, "frozen")
    assert guests.page(cloud.address(guest.vm), "/cgi-bin/freezes") == {"count": 1}

    before = guest.page()
    with guest.leader_killed("create-snapshot", Moment.AFTER):
        guest.call("snapshotcreate", "")
    for _ in range(5):
        latest = guest.page()
    migrate(guest, 0, live=False, datastore=cloud.system_datastore("other", "ssh"))
    with guest.leader_killed("revert-snapshot", Moment.AFTER):
        guest.call("snapshotrevert", 0)
    after = guest.page()
    assert before["counter"] < after["counter"] < latest["counter"]
    assert (after["boots"], after["booted"]) == (1, before["booted"])
    with guest.leader_killed("delete-snapshot", Moment.BEFORE):
        guest.call("snapshotdelete", 0)
    migrate(guest, 1, live=True)
    assert guest.page()["counter"] > after["counter"]


@also_on_old_hosts
def test_disk_snapshots_follow_the_vm_and_its_image(cloud: Cloud, zone: Servers) -> None:
    image = cloud.import_image("own", guests.tiny(), "PERSISTENT = YES")
    guest = Guest.boot(cloud, zone, vm_template(image))
    cloud.wait_for_boot(guest.vm)
    with guest.leader_killed("create-disk-snapshot", Moment.AFTER):
        guest.call("disksnapshotcreate", 0, "one boot")
    with guest.leader_killed("export-disk", Moment.BEFORE):
        live = guest.call("disksaveas", 0, "live", "", -1)
    migrate(guest, 0, live=True)

    guest.act("undeploy-hard", State.UNDEPLOYED)
    guest.change("diskresize", 0, "3")
    stored = guest.change("disksaveas", 0, "stored", "", 0)
    assert [guests.tiny_boots(cloud.image_file(it)) for it in (live, stored)] == [1, 1]
    guest.act("resume", State.RUNNING)
    cloud.wait_for_boot(guest.vm, 2)
    guest.act("poweroff-hard", State.POWEROFF)
    for name in ("two boots", "spare", "another"):
        guest.change("disksnapshotcreate", 0, name)
    guest.act("terminate", State.DONE)

    guest = Guest.boot(cloud, zone, vm_template(image))
    cloud.wait_for_boot(guest.vm, 3)
    with guest.leader_killed("delete-disk-snapshot", Moment.AFTER):
        guest.call("disksnapshotdelete", 0, 2)
    guest.act("poweroff-hard", State.POWEROFF)
    with guest.leader_killed("revert-disk-snapshot", Moment.AFTER):
        guest.call("disksnapshotrevert", 0, 0)
    assert cloud.boots(guest.vm) == [1]
    guest.change("detach", 0)
    assert not list(cloud.lab.hosts[1].path(f"{DATASTORES}/0/{guest.vm}").glob("disk.0*"))

    file = cloud.image_file(image)
    for verb, number, action, boots, size_mb, left in (
        ("delete", 3, "delete-image-snapshots", 1, 1, ["0", "1"]),
        ("revert", 1, "revert-image", 2, 3, ["0", "1"]),
        ("flatten", 0, "revert-image", 1, 1, []),
    ):
        with markets.leader_killed(cloud, zone, "image", action, Moment.AFTER) as subjects:
            subjects.append(cloud.call(f"image.snapshot{verb}", image, number))
        shown = markets.wait(cloud, "image", image)
        assert (guests.tiny_boots(file), file.stat().st_size) == (boots, size_mb << 20)
        assert sorted(it.name for it in Path(f"{file}.snap").iterdir()) == left
        assert [it.text for it in shown.iterfind("SNAPSHOTS/SNAPSHOT/ID")] == left
    cloud.call("image.delete", image)
    settle(lambda: list(file.parent.glob(f"{file.name}*")))


def test_a_saved_vm_is_a_template_with_its_data(cloud: Cloud, zone: Servers) -> None:
    text = vm_template(cloud.import_image("tiny", guests.tiny())) + 'SCHED_DS_REQUIREMENTS = "ID=0"'
    original = cloud.ensure("template", "original", text)
    guest = Guest(cloud, zone, cloud.call("template.instantiate", original, ""))
    cloud.wait_for_boot(guest.vm)
    guest.act("poweroff-hard", State.POWEROFF)
    with ThreadPoolExecutor(1) as pool, guest.leader_killed("export-disk", Moment.AFTER):
        saving = pool.submit(markets.typed, cloud.client, f"onevm save {guest.vm} copy")
    saved = int(saving.result().split()[-1])
    assert sorted(it.findtext("NAME") for it in cloud.pool("image")) == ["copy-disk-0", "tiny"]
    cloud.wait_for_boot(cloud.call("template.instantiate", saved, ""), 2)
