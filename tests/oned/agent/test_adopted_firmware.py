"""UEFI variables and TPM state outside a VM's directory, on real files and without libvirt."""

import os
from itertools import count
from pathlib import Path

import pytest

from oned.agent.agent import Agent
from oned.agent.execution.mounts import Mounts
from oned.agent.guests import variables
from oned.agent.linux import Linux, uefi
from oned.agent.protocol import adoption
from oned.agent.protocol.devices import TPM_STATE
from proof.orders import Subject

UUID = "11111111-2222-4333-8444-555555555555"
OWN = "one-7_VARS.fd"
TPM = "<devices><tpm model='tpm-crb'><backend type='emulator'/></tpm></devices>"
_seconds = count(1_000_000)


def put(path: Path, content: str) -> None:
    """Write a file that is newer than those written before."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(content)
    os.utime(path, (now := next(_seconds), now))


class Host(Linux):
    """Has no domains."""

    def __init__(self, root: Path) -> None:
        super().__init__(str(root / "home"))
        self.root = root
        self.directory = root / "datastores/0/7"
        self.stray = root / "nvram" / OWN
        self.subject = Subject()
        self.domains = self._no_domains

    async def _no_domains(self):
        return {}

    async def order(self, action, state_files=(), **work):
        machine = {"directory": str(self.directory), "domain": "one-7", "uuid": UUID, "epoch": 0}
        machine["state_files"] = list(state_files)
        agent = Agent(self, {"history": "zone", "term": 1})
        await agent.accept()
        return await agent.run(self.subject.order(action, machine=machine, **work), lambda _: None)

    async def adopt(self, xml):
        domain = f"<domain><name>one-7</name><uuid>{UUID}</uuid>{xml}</domain>"
        put(self.directory / "deployment.0", domain)
        work = {"former_directory": "", "front_ends": [], "system_snapshots": [], "memory": "16"}
        return await self.order("adopt-vm", disks={}, has_directory=True, **work)

    async def report(self):
        await variables.Collector(Mounts(self), str(self.root / "datastores")).run(["0/7"])

    def has(self, name=OWN):
        return (self.directory / name).read_text()


@pytest.fixture
def host(tmp_path, monkeypatch):
    for module in (adoption, uefi):
        monkeypatch.setattr(module, "LIBVIRT_VARIABLES", str(tmp_path / "nvram"))
    monkeypatch.setattr(adoption, "_LIBVIRT_TPMS", str(tmp_path / "swtpm"))
    return Host(tmp_path)


@pytest.mark.parametrize(
    ("xml", "path"),
    [
        ("<os firmware='efi'/>", f"nvram/{OWN}"),
        ("<os><loader type='pflash'>/code</loader></os>", f"nvram/{OWN}"),
        ("<os><nvram>{root}/other/file</nvram></os>", "other/file"),
        ("<os><nvram type='file'><source file='{root}/file'/></nvram></os>", "file"),
    ],
)
async def test_the_copy_follows_the_domains_file_until_it_is_newer(host, xml, path):
    put(source := host.root / path, "installed")
    for _ in range(2):
        assert (await host.adopt(xml.format(root=host.root)))["outcome"] == "done"
        assert (host.has(), source.read_text()) == ("installed", "installed")
    put(source, "before an order")
    await host.order("inspect", [OWN])
    assert host.has() == "before an order"
    put(source, "before a report")
    await host.report()
    assert host.has() == "before a report"
    put(host.directory / OWN, "after a boot")
    await host.report()
    assert host.has() == "after a boot"


async def test_variables_in_the_directory_ignore_an_older_stray(host):
    put(host.stray, "stale")
    put(host.directory / "my vm_VARS.fd", "own")
    await host.adopt(f"<os><nvram>{host.directory}//my vm_VARS.fd</nvram></os>")
    await host.order("inspect", ["my vm_VARS.fd"])
    assert [file.read_text() for file in host.directory.glob("*.fd")] == ["own"]


async def test_variables_that_cannot_be_copied_fail_until_they_are_provided(host):
    put(source := host.root / "one-7_VARS.qcow2", "QFI")
    xml = f"<os><nvram format='qcow2'>{source}</nvram></os>"
    message = (await host.adopt(xml))["message"]
    assert f"{source} is not a raw file" in message
    assert f"as the raw file {host.directory / OWN}" in message
    put(host.directory / OWN, "converted")
    assert (await host.adopt(xml))["outcome"] == "done"


async def test_variables_for_which_libvirt_has_chosen_qcow2_are_not_missing(host):
    put(source := host.stray.with_suffix(".qcow2"), "QFI")
    assert f"{source} is not a raw file" in (await host.adopt("<os firmware='efi'/>"))["message"]


@pytest.mark.parametrize("blank", ["template", "temp"])
async def test_the_blank_file_of_a_failed_migration_replaces_nothing(host, monkeypatch, blank):
    put(template := host.root / "OVMF_VARS.fd", "template")
    monkeypatch.setattr(uefi, "_TEMPLATES", str(template))
    put(host.stray, "installed")
    await host.adopt("<os firmware='efi'/>")
    put(host.stray, blank)
    await host.order("inspect", [OWN])
    put(template, "upgraded")
    await host.report()
    assert host.has() == "installed"
    put(host.stray, "arrived")
    await host.report()
    assert host.has() == "arrived"


async def test_missing_state_is_a_warning(host):
    warning = (await host.adopt(f"<os firmware='efi'/>{TPM}"))["warning"]
    assert "blank UEFI variables" in warning
    assert "The TPM has no saved state" in warning


@pytest.mark.parametrize("has_booted", [True, False])
async def test_only_a_vm_that_has_booted_gets_what_an_old_libvirt_kept(host, has_booted):
    await host.order("prepare", disks=[])
    if has_booted:
        put(host.directory / "nvram", "template")
    put(host.stray, "written")
    await host.order("inspect", ["nvram"])
    await host.report()
    assert [file.read_text() for file in host.directory.glob("[!.]*")] == ["written"] * has_booted


@pytest.mark.parametrize("step", [1, -1])
async def test_the_newest_state_of_the_tpm_is_kept(host, step):
    paths = [host.directory / "tpm" / TPM_STATE, host.root / f"swtpm/{UUID}/tpm2/{TPM_STATE}"]
    for path, content in zip(paths[::step], ("old", "new")):
        put(path, content)
    await host.adopt(TPM)
    assert host.has(TPM_STATE) == "new"
    assert all(path.exists() for path in paths)


async def test_a_suspended_guest_with_a_tpm_is_refused(host):
    put(host.directory / "checkpoint", f"LibvirtQemudSave<domain type='kvm'>{TPM}</domain>\0")
    assert "but not its memory, delete" in (await host.adopt(TPM))["message"]
