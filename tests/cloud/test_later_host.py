"""All servers are lost after a host was added, and every VM and backup comes back as it was."""

import math
import os
import subprocess
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest

from lab.cloudlab.cloud import MIGRATABLE, NAME, Cloud, settle, vm_template
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers
from lab.hostlab import guests
from oned.agent.protocol.records import header_of
from oned.cli.client import ClientError
from oned.model.vm_states import State
from tests.cloud.backup_cloud import INCREMENTAL, Vault, qemu
from tests.cloud.restored_zones import ONEDB, onedb, restore

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(900)]

OF_VM = (
    *("NAME", "UNAME", "GNAME", "PERMISSIONS", "STATE", "LCM_STATE", "LOCK/LOCKED", "TEMPLATE"),
    *("USER_TEMPLATE", "SNAPSHOTS", "BACKUPS/BACKUP_IDS", ".//HISTORY[last()]/HOSTNAME"),
    *(f"BACKUPS/BACKUP_CONFIG/{name}" for name in ("MODE", "KEEP_LAST", "LAST_INCREMENT_ID")),
)
OF_IMAGE = ("NAME", "UNAME", "STATE", "SOURCE", "SIZE", "VMS", ".//INCREMENT/SOURCE")


def leaves(element: ET.Element, path: str = "") -> list[tuple[str, str]]:
    path = f"{path}/{element.tag}"
    return [leaf for child in element for leaf in leaves(child, path)] or [
        (path, element.text or "")
    ]


def facts(cloud: Cloud) -> dict[str, list[tuple[str, str]]]:
    """Describe each image, and each VM that has not ended."""
    described = {}
    for kind, paths in (("vm", OF_VM), ("image", OF_IMAGE)):
        for oid in (listed.findtext("ID", "") for listed in cloud.pool(kind)):
            root = cloud.info(kind, int(oid))
            elements = (element for path in paths for element in root.iterfind(path))
            described[f"{kind} {oid}"] = sorted(leaf for it in elements for leaf in leaves(it))
    return described


def running(cloud: Cloud) -> set[tuple[str, str, float]]:
    return {(run.domain, run.host, run.start) for run in cloud.lab.runs() if run.stop == math.inf}


def test_every_vm_and_backup_is_as_before_the_loss(
    cloud: Cloud, zone: Servers, tmp_path: Path
) -> None:
    def reclaim() -> tuple[int, str]:
        settings = {"ONE_XMLRPC": cloud.client.endpoint, "ONE_AUTH": str(zone.local.auth_file)}
        command = [ONEDB.with_name("onezone"), "reclaim", "--confirm"]
        done = subprocess.run(
            command, env=os.environ | settings, capture_output=True, text=True, check=False
        )
        print(done.stdout + done.stderr)
        return done.returncode, done.stdout

    def boot(name: str, host: int = 0) -> Guest:
        text = f"{template} NAME = {name}"
        return Guest(cloud, zone, cloud.deploy(text, cloud.lab.hosts[host]))

    def is_recorded(guest: Guest, host: int, index: int) -> bool:
        path = cloud.lab.hosts[host].path(f"/var/lib/one/datastores/0/{guest.vm}/.record")
        header = header_of(path.read_text().strip())
        return header is not None and header.stamp.applied > index

    qemu("img", "convert", "-O", "qcow2", guests.tiny(), file := tmp_path / "tiny.qcow2")
    qemu("img", "resize", file, "8M")
    new_host = cloud.lab.hosts[1]
    cloud.call("host.delete", cloud.host_id(new_host))
    vault = Vault(cloud, "rsync")
    image = cloud.import_image("tiny", file)
    template = f"{vm_template(image)} GRAPHICS = [TYPE = vnc] {INCREMENTAL} {MIGRATABLE}"
    moved, resized, edited, saved, ended = map(
        boot, ("moved", "resized", "edited", "saved", "ended")
    )
    vault.back_up(saved)
    onedb(zone.local, zone.leader()[0], "backup", tmp_path / "zone.bck")

    cloud.register()
    moved.change("migrate", cloud.host_id(new_host), True, False, -1, 0)
    created = boot("created", host=1)
    address = cloud.address(created.vm)
    resized.act("poweroff-hard", State.POWEROFF)
    resized.change("resize", "CPU = 0.1 VCPU = 2", False)
    resized.call("updateconf", "FEATURES = [ACPI = yes]", 1)
    ended.act("terminate-hard", State.DONE)
    vault.back_up(saved)
    edited.call("rename", "renamed")
    edited.call("update", "OWNER = accounting", 1)
    edited.call("chmod", 1, 1, 0, 1, 0, 0, 0, 0, 0)
    edited.call("schedadd", "SCHED_ACTION = [ACTION = reboot, TIME = 2100000000]")
    index = int(ET.fromstring(cloud.call("zone.raftstatus")).findtext("COMMIT", ""))
    edited.call("lock", 3, False)
    settle(lambda: not is_recorded(edited, 0, index))
    before, processes = facts(cloud), running(cloud)

    restore(cloud, zone, tmp_path / "zone.bck")
    code, said = reclaim()
    assert (code, said.count(f"To do: add its host: onehost create {new_host.address}")) == (255, 2)
    with pytest.raises(ClientError, match="Cannot get IP/MAC lease"):
        cloud.call("vm.allocate", f"CPU=1 MEMORY=64 NIC=[NETWORK={NAME}, IP={address}]", True)
    cloud.register()
    assert reclaim()[0] == 0

    assert facts(cloud) == before
    assert running(cloud) == processes
    assert "Total errors found: 0" in onedb(zone.local, zone.leader()[0], "fsck")
    moved.change("migrate", cloud.host_id(cloud.lab.hosts[0]), True, False, -1, 0)
    vault.back_up(saved)
    assert list(vault.chains(saved).values()) == [[0, 1, 2]]
    edited.call("unlock")
