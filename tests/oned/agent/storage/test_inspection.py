"""Orders from a wrong database leave real files, links and qcow2 layers as they are."""

import fcntl
import struct
import subprocess
from pathlib import Path

import pytest

from oned.agent.agent import Agent
from oned.agent.errors import Failed
from oned.agent.guests import context
from oned.agent.linux import Linux
from proof.orders import Subject

pytestmark = pytest.mark.integration

TOOLS = """
set -e
new() { qemu-img create -q -f qcow2 "$1" 1M; qemu-io -c "write -q -P $2 0 512" "$1"; }
layer() { qemu-img create -q -f qcow2 -F qcow2 -b "$2" "$1"; }
mkdir -p 0/7 1/os.snap && touch 0/.shared && new 1/os 1 && new 1/os.snap/0 2 && new 1/other 3
cd 0/7
"""
SNAPSHOT = "mkdir disk.0.snap && new disk.0.snap/0 5"
WRONG = {
    # What is in the VM's directory, the kind of disk that the database has, and the error.
    "a link for a copy": (f"ln -s $ROOT/1/os disk.0 && {SNAPSHOT}", "copy", "is a link to"),
    "a link for a clone": (f"ln -s ../../1/os disk.0 && {SNAPSHOT}", "thin", "is a link to"),
    "a link to another disk": ("new disk.1 4 && ln -s disk.1 disk.0", "copy", "is a link to"),
    "linked snapshots": ("new disk.0 4; ln -s $ROOT/1/os.snap disk.0.snap", "copy", "is a link to"),
    "a copy for a link": ("new disk.0 4", "link", "should be a link"),
    "a link to another image": ("ln -s $ROOT/1/other disk.0", "link", "disk is the image"),
}
LAYERS = "mkdir disk.0.snap && new disk.0.snap/0 4 && layer disk.0 disk.0.snap/0"


class Host:
    """The agent on a directory, with one stored VM whose disk comes from the image ``1/os``."""

    def __init__(self, root: Path) -> None:
        self.root, self.vm, self.system = root, Subject(), Linux(str(root / "home"))
        self.image = {"host": "", "path": f"{root}/1/os"}
        self.machine = {"directory": f"{root}/0/7", "domain": "one-7", "uuid": "", "epoch": 1}
        self.machine["is_stored"] = True

    def build(self, script: str) -> None:
        command = ["sh", "-c", f"ROOT={self.root}\n{TOOLS}{script}"]
        subprocess.run(command, cwd=self.root, check=True)
        (self.root / "0/7/.owner").write_text(f"{self.vm.name}\n")

    def order(self, action: str, kind: str = "copy", **more):
        disk = {"name": "disk.0", "source": self.image, "format": "qcow2", "size_mb": 2}
        disk |= {"kind": kind, "filesystem": ""}
        usual = {"machine": self.machine, "disk": disk, "disks": [disk], "device": ""}
        usual |= {"snapshot": 0, "name": "snap-0", "repository": {}, "chain": []}
        return self.vm.order(action, **usual | more)

    def files(self):
        found = (it for it in self.root.glob("[01]/**/*") if not it.name.startswith("."))
        return {
            it: it.readlink() if it.is_symlink() else it.is_file() and it.read_bytes()
            for it in found
        }

    async def run(self, order):
        agent = Agent(self.system, {"history": "zone", "term": 1})
        await agent.accept()
        return await agent.run(order, lambda _line: None)

    async def refuses(self, order, reason: str) -> None:
        before, result = self.files(), await self.run(order)
        assert self.files() == before
        assert reason in result.get("message", ""), (order["work"]["action"], result)


@pytest.fixture
def host(tmp_path):
    return Host(tmp_path)


@pytest.mark.parametrize("case", WRONG)
async def test_a_disk_of_another_kind_is_not_changed(host, case):
    script, kind, reason = WRONG[case]
    host.build(script)
    host.machine["storage"] = "shared"
    for action in (
        *("prepare", "resize-disk", "restore-disks", "delete-snapshot", "revert-snapshot"),
        *(f"{verb}-disk-snapshot" for verb in ("create", "revert", "delete")),
    ):
        await host.refuses(host.order(action, kind), reason)


async def test_the_data_behind_a_wrong_link_can_still_be_exported(host):
    host.build("ln -s $ROOT/1/other disk.0")
    order = host.order("export-disk", image={"host": "", "path": f"{host.root}/1/new"})
    del order["work"]["snapshot"]
    assert (await host.run(order))["outcome"] == "done"
    assert host.files()[host.root / "1/new"] == host.files()[host.root / "1/other"]


@pytest.mark.parametrize("storage", ["local", "shared"])
async def test_a_file_in_the_place_of_a_link_is_not_deleted(host, storage):
    host.build("new disk.0 4")
    host.machine |= {"storage": storage, "links": ["disk.0"]}
    for action in ("delete-disk", "delete"):
        await host.refuses(host.order(action, "link"), "should be a link")


@pytest.mark.parametrize("action", ["delete-disk", "delete"])
async def test_deleting_a_link_keeps_its_image(host, action):
    host.build("ln -s $ROOT/1/os disk.0 && ln -s $ROOT/1/os.snap disk.0.snap")
    images = {path: it for path, it in host.files().items() if host.root / "1" in path.parents}
    assert (await host.run(host.order(action)))["outcome"] == "done"
    assert images.items() <= host.files().items()
    assert not (host.root / "0/7/disk.0").is_symlink()


@pytest.mark.parametrize(
    ("script", "reason"),
    [
        ("layer disk.0 $ROOT/1/os", "has only the changes to"),
        (LAYERS, "has only the changes to"),
        ("ln -s $ROOT/1/other disk.0", "is a link to"),
        ("new disk.0 4 && rm $ROOT/1/os", "Mount its datastore"),
    ],
)
async def test_only_a_whole_disk_replaces_its_persistent_image(host, script, reason):
    host.build(script)
    await host.refuses(host.order("save-disk"), reason)
    whole = host.order("save", disks={"disk.0": host.image}, formats={"disk.0": "qcow2"})
    await host.refuses(whole, reason)


@pytest.mark.parametrize(("action", "path"), [("save-disk", "1/os"), ("delete", "0/7/disk.0")])
async def test_a_file_that_an_unknown_guest_has_open_stays(host, action, path):
    host.build("new disk.0 4")
    with (host.root / path).open("r+b") as file:
        # QEMU's kind of lock, which also counts within one process.
        fcntl.fcntl(file, fcntl.F_OFD_SETLK, struct.pack("hhqqi4x", fcntl.F_RDLCK, 0, 100, 1, 0))
        await host.refuses(host.order(action), "in use by a guest")


async def test_the_base_of_a_layer_is_neither_deleted_nor_replaced(host):
    host.build(f"{LAYERS} && layer $ROOT/1/os.snap/1 $ROOT/1/os")
    await host.refuses(host.order("delete-disk-snapshot"), "has only the changes to")
    for action in ("revert-image", "delete-image-snapshots"):
        order = host.order(action, image=host.image, format="qcow2", snapshots=[1])
        await host.refuses(order, "has only the changes to")


async def test_a_context_cd_replaces_only_a_cd(host):
    host.build("new disk.0 4")
    for _ in range(2):
        await context.write_cd(host, host.machine, f"{host.root}/0/7/disk.1", {"A": "b"})
    before = host.files()
    with pytest.raises(Failed, match="should be the context CD"):
        await context.write_cd(host, host.machine, f"{host.root}/0/7/disk.0", {"A": "b"})
    assert host.files() == before
