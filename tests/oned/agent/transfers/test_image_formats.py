"""Disks as people have them, made by the real tools, and imported on the real file system."""

import hashlib
import random
import subprocess
import threading
from functools import partial
from http.server import HTTPServer, SimpleHTTPRequestHandler
from pathlib import Path

import pytest

from oned.agent.agent import Agent
from oned.agent.linux import Linux
from proof.orders import Subject, origin

pytestmark = pytest.mark.integration

DISK = b"boot" + bytes((2 << 20) - 4) + random.Random(0).randbytes(1 << 20)
CONVERT = "qemu-img convert -f raw disk.raw -O"
VMDK = f"{CONVERT} vmdk -o subformat=streamOptimized d1.vmdk"
OVA = (
    f"{VMDK}; echo '<Envelope/>' >vm.ovf; sha1sum d1.vmdk >vm.mf; tar -cf vm.ova vm.ovf d1.* vm.mf"
)
ZIP = "python3 -m zipfile -c file"
CUT = "truncate -s -300K file"


class Importer:
    """Runs a script that turns ``disk.raw`` into ``file``, and imports that."""

    def __init__(self, root: Path) -> None:
        self.agent = Agent(Linux(str(root / "home")), {"history": "zone", "term": 1})
        self.image, self.file = root / "datastores/1/image", root / "safe/file"
        self.source = str(self.file)
        self.file.parent.mkdir()
        self.file.with_name("disk.raw").write_bytes(DISK)

    def shell(self, script: str) -> None:
        subprocess.run(["sh", "-ec", script], cwd=self.file.parent, check=True)

    async def take(self, script: str, size_mb: int = 3, **reading):
        self.shell(script)
        given = origin(self.source) | {"reading": reading}
        order = Subject().order("import", path=str(self.image), origin=given, size_mb=size_mb)
        result = await self.agent.run(order, print)
        assert list(self.image.parent.iterdir()) == [self.image] * (result["outcome"] == "done")
        return result


@pytest.fixture
async def importer(tmp_path: Path) -> Importer:
    made = Importer(tmp_path)
    await made.agent.accept()
    return made


@pytest.fixture
def downloader(importer: Importer, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setenv("no_proxy", "*")
    handler = partial(SimpleHTTPRequestHandler, directory=importer.file.parent)
    with HTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        importer.source = f"http://127.0.0.1:{server.server_port}/file"
        yield importer
        server.shutdown()


ACCEPTED = {
    "vmdk": (f"{CONVERT} vmdk file", "qcow2"),
    "vhd": (f"{CONVERT} vpc -o force_size file", "qcow2"),
    "vdi": (f"{CONVERT} vdi file", "qcow2"),
    "vhdx.zst": (f"{CONVERT} vhdx d; zstd -q d -o file", "qcow2"),
    "vhdx.zip": (f"mkdir vm; {CONVERT} vhdx vm/d.vhdx; {ZIP} vm", "qcow2"),
    "ova": (f"{OVA}; mv vm.ova file", "qcow2"),
    "ova.zip": (f"{OVA}; {ZIP} vm.ova", "qcow2"),
    "ova with vmdk.gz": (f"{VMDK}; gzip d1.vmdk; tar -cf file d1.vmdk.gz", "qcow2"),
    "vagrant box": (
        f"{CONVERT} qcow2 box.img; echo {{}} >m.json; tar -czf file m.* box.*",
        "qcow2",
    ),
    "flat vmdk": (f"{CONVERT} vmdk -o subformat=monolithicFlat d.vmdk; tar -cf file *.vmdk", "raw"),
    "sparse tar.gz": ("fallocate -d disk.raw; tar --format=oldgnu -Sczf file disk.raw", "raw"),
    "macOS tar.zst": ("echo x >._disk.raw; tar --format=pax --zstd -cf file ._* ./disk.raw", "raw"),
    "pzstd": ("pzstd -q disk.raw -o file", "raw"),
    "other zstd member": ("zstd -q disk.raw -o log; tar -cf file log disk.raw", "raw"),
    "upward path": ("tar -P --transform 's,^,../,' -cf file disk.raw", "raw"),
}


@pytest.mark.parametrize(("script", "stored_as"), ACCEPTED.values(), ids=ACCEPTED)
async def test_the_guest_gets_the_same_disk(importer: Importer, script, stored_as) -> None:
    expected = {"outcome": "done", "format": stored_as, "size_mb": 3}
    assert await importer.take(script) == expected
    assert (
        await importer.agent.ask({"query": "stat", "origin": origin(importer.source)}) == expected
    )
    importer.shell(f"qemu-img compare -f raw -F {stored_as} disk.raw {importer.image}")


REFUSED = {
    "descriptor": (f"{CONVERT} vmdk -o subformat=monolithicFlat file", "VMDK descriptor"),
    "extent": (f"{CONVERT} vmdk -o subformat=twoGbMaxExtentSparse d; mv d-s001 file", "split disk"),
    "snapshot": (f"{VMDK}; qemu-img create -f vmdk -F vmdk -b $PWD/d1.vmdk file", "a snapshot"),
    "no capacity": (
        f"{CONVERT} vmdk file; dd if=/dev/zero of=file bs=4 seek=3 count=2 conv=notrunc",
        "split disk",
    ),
    "backing file": (
        "qemu-img create -f qcow2 -F raw -b $PWD/disk.raw d; tar -cf file d",
        "backing file",
    ),
    "link": ("ln -s $PWD/disk.raw d.img; tar -cf file d.img", "no recognizable disk"),
    "two disks": (f"{VMDK}; tar -cf file d1.vmdk disk.raw", "2 disks: 'd1.vmdk', 'disk.raw'"),
    "root file system": ("touch $(seq 70); tar -cf file disk.raw [0-9]*", "root file system"),
    "layers": ("echo x | gzip | gzip | gzip | gzip | gzip >file", "more than 4 layers"),
    "too large": ("head -c 9M /dev/zero | zstd >file", "larger than the 3 MB"),
    "too large a disk": ("qemu-img create -f vmdk file 1G", "only 3 MB"),
    **{f"cut {it}": (f"{CONVERT} {it} file; {CUT}", "cut off") for it in ("vmdk", "vdi", "vpc")},
    "cut vhdx": (f"{CONVERT} vhdx file; truncate -s 10M file", "cut off"),
    "cut stream": (f"{VMDK}; mv d1.vmdk file; {CUT}", "cut off"),
    "cut ova": (f"{OVA}; mv vm.ova file; {CUT}", "cut off"),
    "cut zstd": (f"zstd -q disk.raw -o file; {CUT}", "cut off"),
    "cut zip": (f"{ZIP} disk.raw; {CUT}", "cut off"),
    "cut trailer": ("tar -czf file disk.raw; truncate -s -4 file", "cut off"),
}


@pytest.mark.parametrize(("script", "reason"), REFUSED.values(), ids=REFUSED)
async def test_an_unusable_file_leaves_nothing(importer: Importer, script, reason) -> None:
    assert reason in (await importer.take(script))["message"]


async def test_a_member_chooses_among_disks(importer: Importer) -> None:
    script = f"{VMDK}; tar -cf file ./d1.vmdk ./disk.raw"
    assert "no file 'd2.vmdk'" in (await importer.take(script, member="d2.vmdk"))["message"]
    await importer.take(script, member="disk.raw")
    assert importer.image.read_bytes() == DISK


@pytest.mark.parametrize("script", ["tar -czf file disk.raw", "echo '<a/>' >file", ": >file"])
async def test_a_file_for_the_context_is_stored_as_it_is(importer: Importer, script) -> None:
    assert (await importer.take(script, verbatim=True))["size_mb"] >= 1
    assert importer.image.read_bytes() == importer.file.read_bytes()


async def test_a_checksum_covers_the_whole_download(downloader: Importer) -> None:
    refused = await downloader.take(f"{OVA}; zstd -q vm.ova -o file", checksums={"sha256": "0"})
    digest = hashlib.sha256(downloader.file.read_bytes()).hexdigest()
    assert f"SHA256 checksum is {digest}, not 0" in refused["message"]
    assert (await downloader.take(":", checksums={"sha256": digest}))["format"] == "qcow2"


async def test_a_slow_download_reports_its_progress(downloader: Importer, capsys) -> None:
    await downloader.take("cp disk.raw file", bytes_per_second=1 << 20)
    assert " of 3 MB)" in capsys.readouterr().out


async def test_an_abandoned_upload_is_deleted(importer: Importer) -> None:
    image, staged = Subject(), str(importer.image)
    wait = image.order("await-upload", staged=staged, length=9, idle_seconds=0, reading={})
    assert "abandoned: 0 of 9 bytes" in (await importer.agent.run(wait, print))["message"]
    assert importer.image.exists()
    await importer.agent.run(image.order("end-upload", staged=staged, work=None), print)
    assert not list(importer.image.parent.iterdir())
