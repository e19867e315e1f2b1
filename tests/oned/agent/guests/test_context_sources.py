"""The files of CONTEXT/FILES and thick disks, on the real file system."""

import os
import subprocess
from pathlib import Path

import pytest

from oned.agent import agent
from oned.agent.errors import Failed
from oned.agent.execution.action import Action
from oned.agent.facets.context_sources import CONTEXT_SOURCES
from oned.agent.facets.disk_files import DISK_FILES
from oned.agent.guests import context, context_paths
from oned.agent.linux import Linux
from proof.orders import Subject

pytestmark = pytest.mark.integration


class Host:
    """Writes a VM's CD as a boot does. Only ``safe`` is in SAFE_DIRS."""

    def __init__(self, root: Path) -> None:
        self.system = Linux(str(root / "home"))
        self.agent = agent.Agent(self.system, {"history": "zone", "term": 1})
        self.directory, self.safe = root / "datastores/0/7", root / "safe"
        self.directory.mkdir(parents=True)
        (self.safe / "tree/sub").mkdir(parents=True)
        (self.safe / "tree/sub/a").write_text("one")
        (self.safe / "b.sh").write_text("two")
        (root / "secret").write_text("secret")
        self.cd = self.directory / "disk.1"

    async def write(self, /, *names: str, **more):
        rules = {"safe_dirs": [str(self.safe)], "restricted_dirs": ["/"], "refusal": ""}
        paths = [
            {"host": "", "path": f"{self.safe}/{it}", "name": Path(it).name, "is_optional": False}
            | rules
            | more
            for it in names
        ]
        vm = {"directory": str(self.directory), "context_paths": paths}
        return await self.agent.run(Subject().order("cd", vm=vm, path=str(self.cd)), print)

    def files(self) -> dict[str, str]:
        def run(*options: str) -> str:
            return subprocess.check_output(["isoinfo", "-R", "-i", self.cd, *options], text=True)

        names = set(run("-f").split()) - {"/context.sh", "/tree", "/tree/sub"}
        return {it: run("-x", it) for it in names}


@pytest.fixture
async def host(tmp_path, monkeypatch):
    def write(attempt, work):
        return context.write_cd(attempt, work["vm"], work["path"], {})

    monkeypatch.setitem(agent._ACTIONS, "cd", Action(write, lambda _work: []))
    made = Host(tmp_path)
    await made.agent.accept()
    return made


async def test_files_and_directories_are_copied_and_nothing_is_left(host):
    (host.safe / "link").symlink_to("b.sh")
    assert await host.write("tree", "link") == {"outcome": "done"}
    assert host.files() == {"/tree/sub/a": "one", "/link": "two"}
    assert list(host.directory.iterdir()) == [host.cd]


@pytest.mark.parametrize(
    ("name", "reason"),
    [
        ("out", "not in the SAFE_DIRS"),
        ("tree", "neither a file nor a directory"),
        ("fifo", "neither a file nor a directory"),
        ("missing", "it is missing"),
        ("many", "256 such files"),
        ("huge", "1024 MB"),
    ],
)
async def test_what_may_not_be_read_fails_the_order(host, name, reason):
    for link in ("out", "tree/out"):
        (host.safe / link).symlink_to(host.safe.parent / "secret")
    os.mkfifo(host.safe / "fifo")
    for number in range(context_paths.ENTRIES_MAX):
        (host.safe / f"many/{number}").mkdir(parents=True)
    (host.safe / "huge").touch()
    os.truncate(host.safe / "huge", 2**30 + 1)
    result = await host.write(name)
    assert (result["outcome"], reason in result["message"]) == ("failed", True)
    assert not host.cd.exists()


async def test_a_datastore_stays_private_whatever_the_settings(host):
    (host.directory.parents[1] / "1").symlink_to(host.safe / "tree")
    for name in ("tree/sub/a", "."):
        result = await host.write(name, name="x", restricted_dirs=[])
        assert "a directory of OpenNebula" in result["message"]


async def test_a_file_that_became_a_link_is_not_read(host, tmp_path):
    (host.safe / "up").symlink_to(tmp_path)
    source = {"host": "", "path": f"{host.safe}/up/secret"}
    with pytest.raises(Failed, match="no longer a plain file"):
        await host.system.facet(CONTEXT_SOURCES).fetch(source, str(tmp_path / "copy"), 99)
    assert not (tmp_path / "copy").read_bytes()


async def test_an_imported_vm_keeps_the_files_of_its_cd(host):
    (host.safe / "context.sh").write_text("OLD=1")
    subprocess.run(["genisoimage", "-quiet", "-JRo", host.cd, host.safe], check=True)  # noqa: ASYNC221
    for _ in range(2):
        result = await host.write("tree", "*.sh", "gone", refusal="far away", is_optional=True)
        assert host.files() == {"/tree/sub/a": "one", "/b.sh": "two"}
        assert result["warning"].count("keeps its former copy") == 2
        assert "gone: far away. The context CD lacks it" in result["warning"]
    assert b"OLD=1" not in host.cd.read_bytes()


@pytest.mark.parametrize("is_open", [False, True])
@pytest.mark.parametrize("disk_format", ["raw", "qcow2"])
async def test_a_disk_is_allocated_with_its_data(host, disk_format, is_open):
    def run(*command):
        subprocess.run(command, check=True, capture_output=True)

    path = host.directory / "disk.0"
    run("qemu-img", "create", "-f", disk_format, path, "8M")
    run("qemu-io", "-f", disk_format, "-c", "write -P 7 4M 4k", path)
    await host.system.facet(DISK_FILES).allocate(str(path), disk_format, None, is_open=is_open)
    assert path.stat().st_blocks >> 11 == 8
    run("qemu-io", "-f", disk_format, "-c", "read -P 7 4M 4k", "-c", "write 0 8M", path)
    assert path.stat().st_blocks >> 11 == 8
    if disk_format == "qcow2":
        run("qemu-img", "check", path)
