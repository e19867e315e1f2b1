"""Adoption of real qcow2 layers in OpenNebula's forms, killed after each of its effects."""

import subprocess
from itertools import count
from pathlib import Path

import pytest

from oned.agent.agent import Agent
from oned.agent.linux import Linux
from proof.orders import Subject

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

TOOLS = """
set -e
new() { qemu-img create -q -f qcow2 "$1" 1M; }
layer() { qemu-img create -q -f qcow2 -F qcow2 -b "$2" "$1"; }
put() { qemu-io -c "write -q -P $2 $(($2 * 65536)) 512" "$1"; }
mkdir -p 0/7 1 old/7 && touch 0/7/vm.xml && new 1/os && put 1/os 1
"""
BRANCHED = """
    mkdir disk.0.snap && cp $ROOT/1/os disk.0.snap/0 && ln -s disk.0.snap/3 disk.0 && cd disk.0.snap
    layer 1 0 && put 1 2 && layer 2 0 && put 2 3 && layer 3 2 && put 3 4
"""
CASES = {
    # A script, the kind of disk, its file, and the marks in each snapshot and then in the disk.
    "no snapshots": (
        "cd 0/7 && mkdir disk.0.snap && cp $ROOT/1/os disk.0.snap/0 && ln -s disk.0.snap/0 disk.0",
        *("copy", "0/7/disk.0", {None: [1]}),
    ),
    "after a revert": (
        f"cd 0/7{BRANCHED}",
        *("copy", "0/7/disk.0", {0: [1], 1: [1, 2], 2: [1, 3], None: [1, 3, 4]}),
    ),
    "thin, after a live deletion": (
        """cd 0/7 && mkdir disk.0.snap && ln -s disk.0.snap/2 disk.0 && cd disk.0.snap
        ln -s . disk.0.snap && layer 0 $ROOT/1/os && put 0 2 && echo $PWD/0 >1.current
        layer 2 disk.0.snap/0 && put 2 3""",
        *("thin", "0/7/disk.0", {1: [1, 2], None: [1, 2, 3]}),
    ),
    "persistent": (
        """ln -s $ROOT/1/os.snap/2 0/7/disk.0 && mkdir 1/os.snap && cd 1/os.snap
        ln -s . os.snap && ln -s $ROOT/1/os 0 && layer 1 $PWD/0 && put 1 2 && layer 2 $PWD/1
        put 2 3""",
        *("link", "1/os", {0: [1], 1: [1, 2], None: [1, 2, 3]}),
    ),
    "copies of TM_MAD ssh": (
        """cd 0/7 && mkdir disk.0.snap && cp $ROOT/1/os disk.0.snap/0 && cp $ROOT/1/os disk.0
        put disk.0 2""",
        *("copy", "0/7/disk.0", {0: [1], None: [1, 2]}),
    ),
    "recovery snapshots of a replica": (
        """cd 0/7 && mkdir disk.0.snap && ln -s disk.0.snap/base.1 disk.0 && cd disk.0.snap
        ln -s . disk.0.snap && cp $ROOT/1/os base && layer base.1 disk.0.snap/base
        put base.1 2""",
        *("copy", "0/7/disk.0", {None: [1, 2]}),
    ),
    "a clone of a raw image": (
        """qemu-img convert 1/os 1/raw && mv 1/raw 1/os && cd 0/7 && mkdir disk.0.snap
        qemu-img create -q -f qcow2 -F raw -b $ROOT/1/os disk.0.snap/0
        ln -s disk.0.snap/0 disk.0 && put disk.0 2""",
        *("copy", "0/7/disk.0", {None: [1, 2]}),
    ),
    "persistent, as 5.x linked it": (
        """ln -s $ROOT/1/os.snap 0/7/disk.0.snap && ln -s disk.0.snap/1 0/7/disk.0
        mkdir 1/os.snap && cd 1/os.snap && ln -s . os.snap && ln -s $ROOT/1/os 0
        layer 1 $PWD/0 && put 1 2""",
        *("link", "1/os", {0: [1], None: [1, 2]}),
    ),
    "fetched": (
        """rm -r 0/7 && cd old/7 && mkdir disk.0.snap && ln -s disk.0.snap/1 disk.0
        cd disk.0.snap && cp $ROOT/1/os 0 && layer 1 $PWD/0 && put 1 2""",
        *("copy", "0/7/disk.0", {0: [1], None: [1, 2]}),
    ),
}


class Killed(Exception):
    pass


class Mortal(Linux):
    """Dies after so many changes to the datastores."""

    def __init__(self, root: Path, effects: int) -> None:
        super().__init__(str(root / "home"))
        self._root, self._left = root, effects
        for name in ("rename", "remove", "write"):
            setattr(self, name, self._counted(getattr(self, name)))

    def facet(self, facet):
        found = super().facet(facet)
        for name in {"opennebula": ("rebase", "fetch"), "volumes": ("link",)}.get(facet.name, ()):
            setattr(found, name, self._counted(getattr(found, name)))
        return found

    def _counted(self, effect):
        async def run(path, *arguments, **options):
            await effect(path, *arguments, **options)
            if not str(path).startswith(self.home):
                self._left -= 1
                if self._left == 0:
                    raise Killed

        return run


def build(root: Path, script: str) -> None:
    root.mkdir(exist_ok=True)
    subprocess.run(["sh", "-c", f"ROOT={root}\n{TOOLS}{script}"], cwd=root, check=True)


def vm_order(root: Path, case: str, snapshots=None):
    _, kind, _, marks = CASES[case]
    disk = {"name": "disk.0", "source": {"host": "", "path": f"{root}/1/os"}, "kind": kind}
    known = [it for it in marks if it is not None] if snapshots is None else snapshots
    machine = {"directory": f"{root}/0/7", "domain": "one-7", "uuid": "", "epoch": 0}
    return Subject().order(
        "adopt-vm",
        machine=machine | {"is_stored": True},
        disks={"vda": disk | {"format": "qcow2", "snapshots": known}},
        has_directory=True,
        former_directory=f"{root}/old/7" if case == "fetched" else "",
        front_ends=[],
        system_snapshots=[],
        memory="16",
    )


async def run(root: Path, order, effects: int = -1):
    agent = Agent(Mortal(root, effects), {"history": "zone", "term": 1})
    await agent.accept()
    return await agent.run(order, lambda _line: None)


def content(path: Path) -> list[int]:
    raw = path.parents[1] / "content"
    subprocess.run(["qemu-img", "convert", "-f", "qcow2", path, raw], check=True)
    return [mark for mark in raw.read_bytes()[::65536] if mark]


def check(disk: Path, marks, backing: bytes = b"") -> None:
    files = {it: disk if it is None else Path(f"{disk}.snap/{it}") for it in marks}
    assert {number: content(it) for number, it in files.items()} == marks
    assert {it.name for it in Path(f"{disk}.snap").glob("[!b]*")} == {*map(str, marks)} - {"None"}
    for file in files.values():
        header = file.read_bytes()
        start, length = int.from_bytes(header[8:16]), int.from_bytes(header[16:20])
        assert not file.is_symlink()
        assert header[start : start + length] == backing


@pytest.mark.parametrize("case", CASES)
async def test_a_killed_adoption_is_completed_even_without_its_journal(tmp_path, case):
    script, kind, name, marks = CASES[case]
    for effects in count(1):
        build(root := tmp_path / str(effects), script)
        order, was_killed = vm_order(root, case), False
        try:
            result = await run(root, order, effects)
        except Killed:
            was_killed = True
            (root / "home").rename(root / "lost")
            result = await run(root, order)
        assert result["outcome"] == "done", (effects, result)
        assert result["details"]["thin"] == ["vda"] * (kind == "thin")
        check(root / name, marks, f"{root}/1/os".encode() * (kind == "thin"))
        assert (root / "0/7/disk.0").resolve() == root / name
        assert (root / "0/7/.owner").read_text().strip() == order["subject"]
        if not was_killed:
            break
    assert effects > 2


async def test_a_disk_without_snapshots_is_only_renamed(tmp_path):
    build(tmp_path, CASES["no snapshots"][0])
    before = (tmp_path / "0/7/disk.0").stat()
    await run(tmp_path, vm_order(tmp_path, "no snapshots"))
    after = (tmp_path / "0/7/disk.0").lstat()
    assert (after.st_ino, after.st_mtime_ns) == (before.st_ino, before.st_mtime_ns)


async def test_a_layer_that_the_database_lacks_is_kept(tmp_path):
    build(tmp_path, CASES["after a revert"][0])
    await run(tmp_path, vm_order(tmp_path, "after a revert", snapshots=[0, 2]))
    (stale,) = (tmp_path / "0/7/disk.0.snap").glob("1.stale-*")
    assert content(stale) == [1, 2]


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        ("echo another >$ROOT/0/7/.owner", "belongs to another VM"),
        ("rm -r $ROOT/0/7", "is missing"),
        ("rm 3", "is missing"),
        ("qemu-img snapshot -c snap-0 3", "the system snapshot snap-0"),
    ],
)
async def test_a_refusal_changes_no_disk(tmp_path, change, reason):
    build(tmp_path, CASES["after a revert"][0] + change)

    def layers():
        return {it: it.read_bytes() for it in tmp_path.glob("0/7/disk.0.snap/*")}

    before = layers()
    result = await run(tmp_path, vm_order(tmp_path, "after a revert"))
    assert (result["outcome"], layers()) == ("failed", before)
    assert reason in result["message"]


def disk_order(root: Path, kind: str, disk_format: str, **options):
    order = vm_order(root, "no snapshots")
    order["work"]["disks"]["vda"] |= {"kind": kind, "format": disk_format}
    order["work"] |= options
    return order


def files_of(root: Path):
    found = (it for it in root.glob("[01]/**/*") if it.is_symlink() or it.is_file())
    return {
        it: it.readlink() if it.is_symlink() else it.read_bytes()
        for it in found
        if not it.name.startswith(".")
    }


LAYERED = "mkdir 1/os.snap; ln -s . 1/os.snap/os.snap; layer 1/os.snap/1 $ROOT/1/os; "


@pytest.mark.parametrize(
    ("script", "kind", "disk_format", "reason"),
    [
        ("cp 1/os 0/7/disk.0", "link", "raw", "should be a link"),
        ("cp 1/os 0/7/disk.0", "link", "qcow2", "should be a link"),
        (CASES["no snapshots"][0], "link", "qcow2", "should be a link"),
        ("new 1/other; ln -s $ROOT/1/other 0/7/disk.0", "link", "raw", "should be a link"),
        (f"{LAYERED} ln -s $ROOT/1/os 0/7/disk.0", "link", "qcow2", "the disk's top layer is"),
        ("ln -s $ROOT/1/os 0/7/disk.0", "copy", "raw", "should be a copy"),
        ("ln -s $ROOT/1/os 0/7/disk.0", "thin", "qcow2", "should be a copy"),
        (f"{LAYERED} ln -s $ROOT/1/os.snap/1 0/7/disk.0", "copy", "qcow2", "should be a copy"),
        ("new 1/other; ln -s $ROOT/1/other 0/7/disk.0", "copy", "qcow2", "which is not in"),
    ],
)
async def test_a_file_that_is_something_else_stays(tmp_path, script, kind, disk_format, reason):
    build(tmp_path, script)
    before = files_of(tmp_path)
    result = await run(tmp_path, disk_order(tmp_path, kind, disk_format))
    assert (result["outcome"], files_of(tmp_path)) == ("failed", before)
    assert reason in result["message"]


async def test_a_vms_own_file_is_not_replaced_by_a_layer_that_was_left(tmp_path):
    left = "mkdir disk.0.snap; ln -s . disk.0.snap/disk.0.snap; new disk.0.snap/3"
    build(tmp_path, f"cd 0/7; cp $ROOT/1/os disk.0; {left}")
    assert (await run(tmp_path, disk_order(tmp_path, "copy", "qcow2")))["outcome"] == "done"
    assert content(tmp_path / "0/7/disk.0") == [1]


async def test_the_file_of_an_image_is_set_aside_for_its_top_layer(tmp_path):
    layers = "mkdir 1/os.snap; ln -s . 1/os.snap/os.snap; new 1/os.snap/1; put 1/os.snap/1 2"
    build(tmp_path, f"{layers}; ln -s $ROOT/1/os.snap/1 0/7/disk.0")
    await run(tmp_path, disk_order(tmp_path, "link", "qcow2"))
    assert [content(it) for it in (tmp_path / "1/os", *tmp_path.glob("1/os.stale-*"))] == [[2], [1]]


@pytest.mark.parametrize(("as_defined", "formats"), [(["vda"], {"vda": "qcow2"}), ([], {})])
async def test_the_last_boot_tells_a_format_that_the_disk_lacks(tmp_path, as_defined, formats):
    build(tmp_path, CASES["no snapshots"][0])
    (tmp_path / "0/7/deployment.0").write_text(
        "<domain><devices><disk><target dev='vda'/><driver type='qcow2'/></disk></devices></domain>"
    )
    result = await run(tmp_path, disk_order(tmp_path, "copy", "raw", as_defined=as_defined))
    assert result["details"]["formats"] == formats
    assert (tmp_path / "0/7/disk.0").is_symlink() != bool(formats)
