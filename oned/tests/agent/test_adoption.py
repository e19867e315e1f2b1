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
    assert {it.name for it in Path(f"{disk}.snap").iterdir()} == {*map(str, marks)} - {"None"}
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
