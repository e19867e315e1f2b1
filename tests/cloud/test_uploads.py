"""Files go from a client to the storage host while servers die, and a guest boots from them."""

import base64
import hashlib
import json
import random
import subprocess
from pathlib import Path

import pytest
from click.testing import CliRunner

from lab.cloudlab.cloud import DATASTORES, MIGRATABLE, NAME, RECOVER, Cloud, settle
from lab.cloudlab.gates import Moment
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Fault, Servers
from lab.hostlab import guests
from oned.base.errors import OnedError
from oned.cli.client import Client
from oned.cli.programs.oneimage.commands import oneimage
from oned.cli.toolkit.status_line import StatusLine
from oned.model.vm_states import State

pytestmark = [pytest.mark.integration, pytest.mark.timeout(500)]

DISK = b"boot" + random.Random(0).randbytes((32 << 20) - 4)
HALF = len(DISK) // 2
UUID = "4dea22b3-1d52-48f3-9516-782e98ab3fa0"
FILES = "/cd/tree/sub/a.txt /cd/b.txt"

# As the context packages do, this runs INIT_SCRIPTS from the CD.
START_SCRIPT = b"""#!/bin/sh
mkdir /cd; mount -t iso9660 -o ro "$(findfs LABEL=CONTEXT)" /cd
. /cd/context.sh; for script in $INIT_SCRIPTS; do "/cd/$script"; done; umount /cd
"""
INIT_SCRIPT = """#!/bin/sh
cat >/www/cgi-bin/files <<'END'
#!/bin/sh
mount -t iso9660 -o ro "$(findfs LABEL=CONTEXT)" /cd
printf 'Content-Type: application/json\\r\\n\\r\\n{"text": "%s"}' "$(cat /cd/*.txt /proc/cmdline)"
umount /cd
END
chmod +x /www/cgi-bin/files
"""


def run(client: Client, line: str) -> str:
    user, _, password = client.session.partition(":")
    login = ["--endpoint", client.endpoint, "--user", user, "--password", password]
    return CliRunner().invoke(oneimage, [*line.split(), *login], catch_exceptions=False).stdout


def upload(client: Client, file: Path, options: str = f"-d {NAME}") -> int:
    return int(run(client, f"create --name {file.name} --path {file} {options}").split("ID: ")[1])


def request(client: Client, path: str, body: bytes | None = None) -> tuple[int, bytes]:
    headers = {"Authorization": f"Basic {base64.b64encode(client.session.encode()).decode()}"}
    with client.answer("PUT" if body else "GET", f"/upload/{path}", body, headers) as response:
        return response.status, response.read()


def begin(cloud: Cloud, data: bytes) -> int:
    """Announce DISK, and send the given data."""
    text = f"PATH = disk UPLOAD_BYTES = {len(DISK)} SHA256 = {hashlib.sha256(DISK).hexdigest()}"
    image = cloud.create_image("disk", text)
    settle(lambda: request(cloud.client, f"{image}")[0] != 200)
    assert json.loads(request(cloud.client, f"{image}", data)[1])["offset"] == len(data)
    return image


def stored(cloud: Cloud) -> list[Path]:
    return list(cloud.lab.hosts[0].path(f"{DATASTORES}/{cloud.find('datastore', NAME)}").iterdir())


@pytest.mark.parametrize("through_leader", [True, False])
def test_an_upload_survives_the_leader(cloud, zone: Servers, tmp_path, monkeypatch, through_leader):
    (tmp_path / "disk").write_bytes(DISK)
    script = "qemu-img convert -f raw -O vmdk disk d.vmdk; tar --zstd -cf vm.ova.zst d.vmdk"
    subprocess.run(["sh", "-ec", script], cwd=tmp_path, check=True)
    victims = [leader := zone.leader()[0]]
    cloud.client = zone.client(avoiding=leader)
    endpoint = cloud.info("zone", 0).findtext(f".//SERVER[NAME='{leader}']/ENDPOINT")

    def watch(_line: StatusLine, text: str) -> None:
        if text.startswith("Uploading: 60%") and victims:
            zone.inject(Fault.KILL, victims.pop())

    monkeypatch.setattr(StatusLine, "show", watch)
    client = Client(endpoint, cloud.client.session) if through_leader else cloud.client
    file = cloud.image_file(upload(client, tmp_path / "vm.ova.zst"))
    assert (victims, stored(cloud)) == ([], [file])
    subprocess.run(["qemu-img", "compare", "-F", "qcow2", tmp_path / "disk", file], check=True)


def test_the_command_continues_an_upload(cloud: Cloud, zone: Servers, tmp_path, monkeypatch):
    cloud.client = client = zone.client(avoiding=zone.leader()[0])
    image = begin(cloud, DISK[:HALF])
    settle(lambda: "Uploading: 50% (16 of 32 MB)" not in run(client, "show disk"))
    for offset, status in ((HALF + 1, 416), (len(DISK), 413), (-1, 400)):
        assert request(client, f"{image}?offset={offset}", b"x")[0] == status
    cloud.call("user.allocate", "bob", "a-secret", "core", [])
    for session, status in (("bob:a-secret", 403), ("bob:wrong", 401)):
        assert request(Client(client.endpoint, session), f"{image}", b"x")[0] == status

    lines: list[str] = []
    monkeypatch.setattr(StatusLine, "show", lambda _line, text: lines.append(text))
    (tmp_path / "disk").write_bytes(DISK)
    assert upload(client, tmp_path / "disk") == image
    assert next(it for it in lines if it.startswith("Uploading")).startswith("Uploading: 50%")
    assert request(client, f"{image}", b"late")[0] == 410
    assert cloud.image_file(image).read_bytes() == DISK


def test_a_failed_upload_leaves_no_file(cloud: Cloud, tmp_path: Path) -> None:
    cloud.call("image.delete", begin(cloud, b"boot"), False)
    (tmp_path / "page").write_text("<html>Please log in</html>")
    with pytest.raises(OnedError, match="HTML or XML page"):
        upload(cloud.client, tmp_path / "page")
    script = "echo a | tee a.img >b.img; tar -cf two.ova a.img b.img"
    subprocess.run(["sh", "-ec", script], cwd=tmp_path, check=True)
    with pytest.raises(OnedError, match=r"^The archive has 2 disks"):
        upload(cloud.client, tmp_path / "two.ova")
    settle(lambda: cloud.pool("image"))
    image = begin(cloud, DISK[::-1])
    settle(lambda: cloud.info("image", image).findtext("SIZE") != "0")
    assert "SHA256 checksum is" in cloud.info("image", image).findtext("TEMPLATE/ERROR", "")
    assert not stored(cloud)


def test_a_guest_keeps_its_kernel_and_files(cloud: Cloud, zone: Servers, tmp_path: Path) -> None:
    first, second = cloud.lab.hosts
    for datastore in (0, 2):
        cloud.call("datastore.update", datastore, f"BRIDGE_LIST = {first.address}", 1)
    built = guests.linux().parent
    upload(cloud.client, built / "vmlinuz", "-d files --type kernel")
    upload(cloud.client, built / "initrd", "-d files --type ramdisk")
    for name, text in (("init.sh", INIT_SCRIPT), ("Old-Notes.txt", "old"), ("new.txt", "new")):
        (tmp_path / name).write_text(text)
        upload(cloud.client, tmp_path / name, "-d files --type context")
    options = (built / "cmdline").read_text().strip()
    template = f"""{MIGRATABLE} CPU = 0.1 MEMORY = {guests.LINUX_MEMORY_MB}
        NIC = [NETWORK = {NAME}, MODEL = virtio]
        OS = [KERNEL_DS = "$FILE[IMAGE=vmlinuz]", INITRD_DS = "$FILE[IMAGE=initrd]",
              KERNEL_CMD = "{options}"]
        CONTEXT = [NETWORK = YES, FILES_DS = "$FILE[IMAGE=init.sh] $FILE[IMAGE=Old-Notes.txt]",
                   INIT_SCRIPTS = init.sh,
                   START_SCRIPT_BASE64 = "{base64.b64encode(START_SCRIPT).decode()}"]"""
    guest = Guest(cloud, zone, cloud.call("vm.allocate", template, True))

    def sees(text: str) -> None:
        address, wanted = cloud.address(guest.vm), {"text": text + options}
        settle(lambda: (found := guests.page(address, "/cgi-bin/files")) != wanted and [found])

    with guest.leader_killed("prepare", Moment.AFTER):
        guest.call("deploy", cloud.host_id(second), False, 0)
    sees("old")
    guest.change("migrate", cloud.host_id(first), True, False, -1, 0)
    sees("old")
    guest.change(
        "updateconf", 'CONTEXT = [FILES_DS = "$FILE[IMAGE=init.sh] $FILE[IMAGE=new.txt]"]', 1
    )
    sees("new")
    assert len(list(first.path(f"{DATASTORES}/0/{guest.vm}").glob("file.*"))) == 2
    other = cloud.system_datastore("other", "ssh")
    cloud.call("datastore.update", other, f"BRIDGE_LIST = {first.address}", 1)
    guest.change("migrate", cloud.host_id(second), False, False, other, 0)
    sees("new")
    guest.act("undeploy-hard", State.UNDEPLOYED)
    guest.act("resume", State.RUNNING)
    sees("new")
    guest.call("recover", RECOVER["delete"])
    cloud.wait_for_vm(guest.vm, State.DONE)
    assert {it.findtext("RUNNING_VMS") for it in cloud.pool("image")} == {"0"}


def test_a_guest_has_its_uuid_thick_disks_and_files_of_the_storage_host(
    cloud: Cloud, zone: Servers, linux_image: str
) -> None:
    storage, host = cloud.lab.hosts
    cloud.call("datastore.update", 2, f"BRIDGE_LIST = {storage.address}", 1)
    script = """mkdir -p /var/tmp/c/tree/sub; cd /var/tmp/c; cat >init.sh
        printf one >tree/sub/a.txt; printf two >b; ln -s /etc/passwd link"""
    storage.run("sh", "-ec", script, stdin=INIT_SCRIPT.replace("/cd/*.txt /proc/cmdline", FILES))
    image = cloud.create_image("linux", f"PATH = {linux_image}")
    template = f"""CPU = 0.1 MEMORY = {guests.LINUX_MEMORY_MB} OS = [UUID = {UUID.upper()}]
        DISK = [IMAGE_ID = {image}, SPARSE = NO] NIC = [NETWORK = {NAME}, MODEL = virtio]
        DISK = [TYPE = fs, SIZE = 8, DEV_PREFIX = vd, SPARSE = NO]
        DISK = [TYPE = fs, SIZE = 8, DEV_PREFIX = vd]
        CONTEXT = [NETWORK = YES, INIT_SCRIPTS = init.sh,
                   FILES = "/var/tmp/c/init.sh /var/tmp/c/tree/ /var/tmp/c/b:b.txt",
                   START_SCRIPT_BASE64 = "{base64.b64encode(START_SCRIPT).decode()}"]"""
    guest = Guest(cloud, zone, cloud.call("vm.allocate", template, True))
    directory = host.path(f"{DATASTORES}/0/{guest.vm}")

    def sees(text: str) -> None:
        address = cloud.address(guest.vm)
        settle(lambda: (it := guests.page(address, "/cgi-bin/files")) != {"text": text} and [it])

    def allocated_mb(disk: int) -> int:
        return (directory / f"disk.{disk}").stat().st_blocks >> 11

    cloud.wait_for_vm(guest.vm, State.HOLD)
    with guest.leader_killed("prepare", Moment.AFTER):
        guest.call("deploy", cloud.host_id(host), False, 0)
    sees("onetwo")
    assert host.virsh("domuuid", f"one-{guest.vm}").strip() == UUID
    assert allocated_mb(0) >= int(cloud.info("image", image).findtext("SIZE", ""))
    assert (allocated_mb(1), allocated_mb(2)) == (8, 0)
    guest.change("diskresize", 1, "24")
    guest.change("attach", "DISK = [TYPE = fs, SIZE = 4, DEV_PREFIX = vd, SPARSE = NO]")
    assert (allocated_mb(1), allocated_mb(4)) == (24, 4)

    # Each CD has the present files. Those that are gone, as after an import, stay as they were.
    storage.run("sh", "-ec", "cd /var/tmp/c; rm -r tree; printf new >b")
    guest.act("poweroff-hard", State.POWEROFF)
    guest.act("resume", State.RUNNING)
    sees("onenew")
    assert "keeps its former copy" in guest.call("log")
    assert not list(directory.glob("file.*"))
    guest.error = "not in the SAFE_DIRS"
    guest.change("updateconf", 'CONTEXT = [FILES = "/var/tmp/c/link"]', 1)
    sees("onenew")


def test_a_vm_is_not_taken_for_a_foreign_domain_with_its_uuid(cloud: Cloud) -> None:
    host = cloud.lab.hosts[1]
    domain = f"""<domain type="qemu"><name>foreign</name><uuid>{UUID}</uuid>
        <memory unit="MiB">16</memory><os><type>hvm</type></os></domain>"""
    host.run("tee", "/var/tmp/foreign.xml", stdin=domain)
    host.virsh("create", "--paused", "/var/tmp/foreign.xml")
    try:
        vm = cloud.call("vm.allocate", f"CPU = 0.1 MEMORY = 16 OS = [UUID = {UUID}]", True)
        cloud.call("vm.deploy", vm, cloud.host_id(host), False, 0)
        cloud.wait_for_vm(vm, State.BOOT_FAILURE)
        cloud.call("vm.recover", vm, RECOVER["delete"])
        cloud.wait_for_vm(vm, State.DONE)
        assert "foreign" in host.domains()
    finally:
        host.virsh("destroy", "foreign")
