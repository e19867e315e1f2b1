"""Files go from a client to the storage host while servers die, and a guest boots from them."""

from __future__ import annotations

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
from oned.cli.client import Client
from oned.cli.programs.oneimage.commands import oneimage
from oned.cli.programs.oneimage.status_line import StatusLine
from oned.errors import OnedError
from oned.model.vm_states import State

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(500)]

DISK = b"boot" + random.Random(0).randbytes((32 << 20) - 4)
HALF = len(DISK) // 2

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
    cloud.call("user.allocate", "bob", "secret", "core", [])
    for session, status in (("bob:secret", 403), ("bob:wrong", 401)):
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
