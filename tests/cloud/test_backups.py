"""Real guests are backed up with rsync and restic, and restored, while leaders die."""

import json
import os
import shutil
import subprocess
import time
from base64 import b64encode
from pathlib import Path

import pytest

from lab.cloudlab import gates, writers
from lab.cloudlab.cloud import DATASTORES, IMAGE_READY, Cloud, settle, vm_template
from lab.cloudlab.gates import Moment
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Fault, Servers
from lab.hostlab import guests
from lab.hostlab.lab import Host
from oned.cli.client import ClientError
from oned.model.vm_states import State
from tests.cloud.backup_cloud import INCREMENTAL, Vault, in_bucket, qemu
from tests.cloud.restored_zones import ONEDB, onedb, restore
from tests.s3 import server

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(550)]

START_SCRIPT = rb"""#!/bin/sh
printf '#!/bin/sh\necho "$1" >>/run/freezes' >/www/hook
cat >/www/cgi-bin/note <<'END'
#!/bin/sh
if [ -n "$QUERY_STRING" ]; then
    echo "$QUERY_STRING" >/data/note
    head -c 2000000 /dev/urandom >/data/noise
    sync
fi
printf 'Content-Type: application/json\r\n\r\n'
printf '{"note": "%s", "sum": "%s"}' "$(cat /data/note)" "$(md5sum </data/noise)"
END
chmod +x /www/hook /www/cgi-bin/note
qemu-ga --path /dev/vport* --statedir /run &
"""


def note(guest: Guest, text: str = "") -> dict[str, str]:
    """Read a file in the guest, after writing it if there is a text."""
    found: dict[str, str] = {}
    address = guest.cloud.address(guest.vm)
    settle(lambda: found.update(guests.page(address, f"/cgi-bin/note?{text}") or {}) or not found)
    return found


def tiny_qcow2(tmp_path: Path) -> Path:
    qemu("img", "convert", "-O", "qcow2", guests.tiny(), file := tmp_path / "tiny.qcow2")
    qemu("img", "resize", file, "16M")
    qemu("io", "-c", "write -P 7 4M 4M", file)
    return file


def write_as_guest(host: Host, guest: Guest, what: str) -> None:
    """Write to the first disk through QEMU, with the arguments of qemu-io's ``write``."""
    monitor = ("qemu-monitor-command", f"one-{guest.vm}")
    devices = json.loads(host.virsh(*monitor, '{"execute": "query-block"}'))["return"]
    device = next(it["qdev"] for it in devices if not it["inserted"]["ro"])
    host.virsh(*monitor, "--hmp", f'qemu-io -d {device} "write {what}"')


@pytest.mark.parametrize("driver", ["rsync", "restic"])
def test_a_file_comes_back_from_an_increment_during_which_the_leader_died(
    cloud: Cloud, zone: Servers, driver: str
) -> None:
    vault, image = Vault(cloud, driver), cloud.import_image("linux", guests.linux())
    script = f'START_SCRIPT_BASE64 = "{b64encode(writers.SCRIPT.encode() + START_SCRIPT).decode()}"'
    template = vm_template(image, guests.LINUX_MEMORY_MB)
    template = template.replace("CONTEXT = [", f"CONTEXT = [{script}, ")
    extra = "FEATURES = [GUEST_AGENT = YES] BACKUP_CONFIG = [MODE = INCREMENT, FS_FREEZE = AGENT]"
    guest = Guest.boot(cloud, zone, template + extra)
    note(guest, "first")
    (backup,) = vault.back_up(guest)

    second = note(guest, "second")
    with guest.leader_killed("capture", Moment.AFTER):
        guest.call("backup", -1, False)

    third, since = note(guest, "third"), time.time()
    acknowledged = writers.check_linux(cloud.address(guest.vm))["acknowledged"]
    vault.limit(200)
    leader, _ = zone.leader()
    cloud.client = zone.client(avoiding=leader)
    guest.call("backup", -1, False)
    settle(lambda: not gates.journal_entry(cloud.lab, f"image-{backup}", "store-backup", since))
    assert vault.chains(guest) == {backup: [0, 1]}
    zone.inject(Fault.KILL, leader)
    guest.wait()
    zone.heal()
    vault.limit(1 << 20)
    assert vault.chains(guest) == {backup: [0, 1, 2]}
    full, *changes = vault.increments(backup, "SIZE")
    assert max(changes) <= 5 < full
    assert "crash-consistent" not in guest.call("log")

    note(guest, "fourth")
    guest.act("poweroff-hard", State.POWEROFF)
    with guest.leader_killed("restore-disks", Moment.AFTER):
        guest.call("restore", backup, -1, -1)
    guest.act("resume", State.RUNNING)
    assert note(guest) == third
    assert writers.check_linux(cloud.address(guest.vm))["at_boot"] >= acknowledged

    guest.act("terminate-hard", State.DONE)
    made, _ = vault.restore_as_new(backup, cloud.find("datastore", "lab"), "INCREMENT_ID=1")
    copy = Guest(cloud, zone, cloud.call("template.instantiate", made, "", False, "", False))
    copy.wait()
    assert cloud.address(copy.vm) == cloud.address(guest.vm)
    assert note(copy) == second
    vault.clear()


@pytest.mark.parametrize("driver", ["rsync", "restic"])
def test_increments_of_a_thin_clone_are_merged_and_restored(
    cloud: Cloud, zone: Servers, driver: str, tmp_path: Path
) -> None:
    vault, system = Vault(cloud, driver), cloud.system_datastore("vms", "shared")
    if (store := cloud.find("datastore", "nas")) is None:
        store = cloud.ensure("datastore", "nas", "DS_MAD=fs TM_MAD=shared SAFE_DIRS=/shared", -1)
        cloud.lab.share_datastore(store)
    settings = f"PATH={cloud.lab.share(tiny_qcow2(tmp_path))} DEV_PREFIX=vd"
    image = cloud.ensure("image", "thin", settings, store)
    settle(lambda: cloud.info("image", image).findtext("STATE") == "4")
    config = "BACKUP_CONFIG = [MODE = INCREMENT, KEEP_LAST = 2, FS_FREEZE = SUSPEND]"
    guest = Guest.boot(cloud, zone, vm_template(image) + config, system)
    (backup,) = vault.back_up(guest)
    guest.change("migrate", cloud.host_id(cloud.lab.hosts[0]), True, False, -1, 0)
    assert vault.back_up(guest) == {backup: [0, 1]}, "the bitmap moves with the guest"
    guest.act("poweroff-hard", State.POWEROFF)
    host, disk = cloud.lab.hosts[0], f"{DATASTORES}/{system}/{guest.vm}/disk.0"

    def flat(name: str) -> bytes:
        host.run("qemu-img", "convert", "-O", "raw", disk, f"/shared/{driver}-{name}")
        return (cloud.lab.shared / f"{driver}-{name}").read_bytes()

    # Zeros must hide the data of earlier increments, and of the clone's base.
    host.run("qemu-io", "-c", "write -z 5M 1M", "-c", "write -P 9 10M 70k", disk)
    assert vault.back_up(guest) == {backup: [1, 2]}
    wanted = flat("wanted")
    host.run("qemu-io", "-c", "write -P 3 5M 2M", disk)
    assert vault.back_up(guest) == {backup: [2, 3]}
    assert vault.increments(backup, "SIZE")[1] <= 3
    latest = flat("latest")
    if driver == "rsync":
        assert len(list(vault.directory(guest).iterdir())) == 2
        # OpenNebula's increments name a backing file that is gone.
        (file,) = vault.directory(guest).glob("*/disk.0.3")
        qemu("img", "rebase", "-u", "-F", "raw", "-b", "nbd+unix:///vda?socket=/gone", file)
    for increment, content in ((2, wanted), (-1, latest)):
        guest.change("restore", backup, increment, -1)
        assert flat("restored") == content
    guest.act("terminate", State.DONE)
    cloud.call("image.delete", image)
    vault.clear()


def test_a_restored_zone_takes_in_and_continues_the_chains_that_exist(
    cloud: Cloud, zone: Servers, tmp_path: Path
) -> None:
    template = vm_template(cloud.import_image("tiny", tiny_qcow2(tmp_path)))
    template += "BACKUP_CONFIG = [MODE = INCREMENT, KEEP_LAST = 2]"
    host = cloud.lab.hosts[1]
    with server.running(tmp_path / "store", address=cloud.lab.address(1)) as s3:
        vaults = Vault(cloud, "rsync"), Vault(cloud, "restic"), in_bucket(cloud, s3, "restored")
        saved = []
        for vault in vaults:
            vault.back_up(guest := Guest.boot(cloud, zone, template))
            saved.append((vault, guest, *vault.back_up(guest)))
        onedb(zone.local, zone.leader()[0], "backup", tmp_path / "zone.bck")
        for vault, guest, _ in saved:
            write_as_guest(host, guest, "-P 5 9M 64k")
            vault.back_up(guest)
        assert len(list(vaults[0].directory(saved[0][1]).glob("*/vm.record"))) == 2
        vaults[0].back_up(ended := Guest.boot(cloud, zone, template))
        ended.act("terminate-hard", State.DONE)
        (record,) = vaults[0].directory(ended).glob("*/vm.record")
        record.unlink()  # as in a backup of an earlier release

        restore(cloud, zone, tmp_path / "zone.bck")
        for _, _, backup in saved:
            assert cloud.info("image", backup).findtext("STATE") != IMAGE_READY
        access = {
            "ONE_XMLRPC": zone.local.servers[zone.leader()[0]].endpoint,
            "ONE_AUTH": str(zone.local.auth_file),
        }
        command = ONEDB.with_name("onezone"), "reclaim", "--confirm"
        said = subprocess.check_output(command, env=os.environ | access, text=True)
        assert said.count("was extended and merged") >= len(saved), said
        onedb(zone.local, zone.leader()[0], "fsck")

        listed = cloud.info("datastore", vaults[0].oid).iterfind("IMAGES/ID")
        (added,) = {int(image.text or "") for image in listed} - {saved[0][2]}
        _, copy = vaults[0].restore_as_new(added, cloud.find("datastore", "lab"), "")
        qemu("io", "-r", "-c", "read -P 7 4M 4M", cloud.image_file(copy))
        for vault, guest, backup in saved:
            write_as_guest(host, guest, "-P 6 11M 64k")
            assert vault.back_up(guest) == {backup: [2, 3]}
            write_as_guest(host, guest, "-P 1 9M 4M")
            guest.act("poweroff-hard", State.POWEROFF)
            guest.change("restore", backup, -1, -1)
            disk = host.path(f"{DATASTORES}/0/{guest.vm}/disk.0")
            qemu("io", "-r", "-c", "read -P 5 9M 64k", "-c", "read -P 6 11M 64k", disk)
            vault.clear()
        cloud.call("datastore.delete", vaults[-1].oid)


def test_a_broken_chain_leads_to_a_full_backup(cloud: Cloud, zone: Servers, tmp_path: Path) -> None:
    vault, image = Vault(cloud, "rsync"), cloud.import_image("tiny", tiny_qcow2(tmp_path))
    guest = Guest.boot(cloud, zone, vm_template(image) + INCREMENTAL)
    other = cloud.system_datastore("second", "local")

    def lengths() -> list[int]:
        return list(map(len, vault.back_up(guest).values()))

    assert (lengths(), lengths()) == ([1], [2])
    guest.change("snapshotcreate", "")
    guest.change("disksnapshotcreate", 0, "live")
    assert lengths() == [3]
    guest.change("snapshotrevert", 0)
    guest.change("snapshotdelete", 0)
    assert lengths() == [3, 1]
    guest.change("migrate", cloud.host_id(cloud.lab.hosts[0]), True, False, -1, 0)
    assert lengths() == [3, 2], "libvirt copies the bitmap with the disk"
    host = cloud.lab.hosts[0]
    write_as_guest(host, guest, "-P 5 9M 64k")
    guest.change("migrate", cloud.host_id(host), True, False, other, 0)
    write_as_guest(host, guest, "-P 6 11M 64k")
    assert lengths() == [3, 3], "also to another datastore"
    file = max(vault.directory(guest).glob("*/disk.0.2"), key=os.path.getmtime)
    qemu("io", "-r", "-c", "read -P 5 9M 64k", "-c", "read -P 6 11M 64k", file)
    guest.act("poweroff-hard", State.POWEROFF)
    guest.act("resume", State.RUNNING)
    assert lengths() == [3, 4]
    pid = host.run("cat", f"/run/libvirt/qemu/one-{guest.vm}.pid", user="root")
    host.run("kill", "-9", pid.strip(), user="root")
    guest.state = State.POWEROFF
    guest.wait()
    assert lengths() == [3, 4, 1], "the crash has invalidated the bitmap"
    shutil.rmtree(max(vault.directory(guest).iterdir(), key=os.path.getmtime))
    guest.call("backup", vault.oid, False)
    settle(lambda: len(vault.chains(guest)) < 4 and "the repository has lost the last chain")
    guest.wait()
    vault.clear()


def test_a_restore_spares_the_image_that_has_a_saved_disks_id(
    cloud: Cloud, zone: Servers, tmp_path: Path
) -> None:
    vault, image = Vault(cloud, "rsync"), cloud.import_image("tiny", tiny_qcow2(tmp_path))
    qemu("img", "create", "-f", "qcow2", file := tmp_path / "ledger.qcow2", "16M")
    qemu("io", "-c", "write -P 9 4M 64k", file)
    ledger = cloud.import_image("ledger", file, "TYPE = DATABLOCK PERSISTENT = YES")
    guest = Guest.boot(cloud, zone, "CPU = 0.05 MEMORY = 32" + f" DISK = [IMAGE_ID = {image}]" * 2)
    (backup,) = vault.back_up(guest)
    guest.act("poweroff-hard", State.POWEROFF)
    guest.change("restore", backup, -1, -1)
    guest.change("detach", 1)
    guest.change("attach", f"DISK = [IMAGE_ID = {ledger}]")
    with pytest.raises(ClientError, match="Disk 1 is not the disk that backup"):
        guest.call("restore", backup, -1, -1)
    guest.change("restore", backup, -1, 0)
    guest.act("terminate", State.DONE)
    qemu("io", "-r", "-c", "read -P 9 4M 64k", cloud.image_file(ledger))
    vault.clear()


def test_other_operations_do_not_wait(cloud: Cloud, zone: Servers, tmp_path: Path) -> None:
    vault, image = Vault(cloud, "rsync"), cloud.import_image("tiny", tiny_qcow2(tmp_path))
    guest = Guest.boot(cloud, zone, vm_template(image) + "BACKUP_CONFIG = [FS_FREEZE = SUSPEND]")
    _, term = zone.leader()
    with gates.hold(cloud.lab, term, f"vm-{guest.vm}", "capture", Moment.AFTER) as gate:
        guest.call("backup", vault.oid, False)
        settle(lambda: not gate.is_reached())
        guest.begin("poweroff", State.POWEROFF)
    settle(lambda: not vault.chains(guest) and "the backup starts again")
    guest.wait()

    def upload_slowly() -> None:
        since = time.time()
        guest.call("backup", vault.oid, False)
        settle(lambda: not gates.journal_entry(cloud.lab, "image", "store-backup", since))

    vault.limit(10)
    upload_slowly()
    guest.change("backupcancel")
    settle(lambda: len(list(vault.directory(guest).iterdir())) > 1 and "a part is left")
    vault.limit(300)
    upload_slowly()
    guest.act("terminate", State.DONE)
    assert len(vault.chains(guest)) == 1
    settle(lambda: len(vault.chains(guest)) == 1 and "the upload continues")
    vault.clear()


def test_the_leader_dies_while_a_host_cleans_up(
    cloud: Cloud, zone: Servers, tmp_path: Path
) -> None:
    vault, image = Vault(cloud, "rsync"), cloud.import_image("tiny", tiny_qcow2(tmp_path))
    guest = Guest.boot(cloud, zone, vm_template(image) + INCREMENTAL)
    (backup,), subject = vault.back_up(guest), f"vm-{guest.vm}"
    system = cloud.lab.hosts[1].path(f"{DATASTORES}/0")
    with (
        guest.leader_killed("discard-capture", Moment.BEFORE),
        gates.hold(cloud.lab, zone.leader()[1], subject, "capture", Moment.AFTER) as gate,
    ):
        guest.call("backup", vault.oid, False)
        settle(lambda: not gate.is_reached())
        assert list(system.glob(".backup-*"))
        guest.call("backupcancel")
    settle(lambda: list(system.glob(".backup-*")))
    assert vault.back_up(guest) == {backup: [0, 1]}, "the cancelled backup has not ended the chain"

    guest.act("poweroff-hard", State.POWEROFF)
    disk = system / str(guest.vm) / "disk.0"
    content, (lost,) = disk.read_bytes(), vault.directory(guest).glob("*/disk.0.1")
    lost.unlink()
    guest.error = "disk.0.1 is missing"
    with guest.leader_killed("settle-restore", Moment.BEFORE):
        guest.call("restore", backup, -1, -1)
    assert disk.read_bytes() == content
    assert not [*disk.parent.glob(".restore"), *disk.parent.glob("*.part-*")]
    vault.clear()


def test_restic_keeps_a_chain_in_s3(cloud: Cloud, zone: Servers, tmp_path: Path) -> None:
    image = cloud.import_image("tiny", tiny_qcow2(tmp_path))
    config = "BACKUP_CONFIG = [MODE = INCREMENT, KEEP_LAST = 2]"
    guest = Guest.boot(cloud, zone, vm_template(image) + config)
    with server.running(tmp_path / "store", address=cloud.lab.address(1)) as s3:
        vault, keys = in_bucket(cloud, s3, "s3"), s3.directory / f"vault/{guest.vm}/keys"
        keys.mkdir(parents=True)
        (keys / ("0" * 64)).write_text("what an interrupted restic init leaves")
        with guest.leader_killed("capture", Moment.AFTER):
            guest.call("backup", vault.oid, False)
        (backup,) = vault.back_up(guest)
        guest.act("poweroff-hard", State.POWEROFF)
        host, disk = cloud.lab.hosts[1], f"{DATASTORES}/0/{guest.vm}/disk.0"
        host.run("qemu-io", "-c", "write -P 9 10M 70k", disk)
        assert vault.back_up(guest) == {backup: [1, 2]}
        shutil.copy(host.path(disk), wanted := tmp_path / "wanted")
        host.run("qemu-io", "-c", "write -P 3 5M 2M", disk)
        guest.change("restore", backup, -1, -1)
        qemu("img", "compare", wanted, host.path(disk))
        _, copy = vault.restore_as_new(backup, cloud.find("datastore", "lab"), "")
        qemu("img", "compare", wanted, cloud.image_file(copy))

        cloud.call("datastore.update", vault.oid, "TOTAL_MB=500", 1)
        free = str(500 - sum(vault.increments(backup, "SIZE")))
        settle(lambda: cloud.info("datastore", vault.oid).findtext("FREE_MB") != free)
        vault.clear()
        assert sum(it.stat().st_size for it in keys.parent.rglob("*") if it.is_file()) < 100_000
        cloud.call("datastore.update", vault.oid, "RESTIC_S3_SECRET_ACCESS_KEY=wrong", 1)
        settle(lambda: "403 SignatureDoesNotMatch" not in cloud.call("datastore.info", vault.oid))
        cloud.call("datastore.delete", vault.oid)
    places = [it.parent for it in zone.state_directories()]
    places += [host.path(gates.JOURNAL) for host in cloud.lab.hosts]
    search = ["grep", "-rlF", "-e", s3.access_key, "-e", s3.secret_key, *map(str, places)]
    assert not subprocess.run(search, capture_output=True, check=False).stdout
