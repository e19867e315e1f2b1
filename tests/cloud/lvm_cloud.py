"""Full hosts for guests on LVM, and what must hold on their shared disk."""

import os
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import pytest

from lab.cloudlab import gates, servers
from lab.cloudlab.cloud import Cloud, settle
from lab.hostlab import full_hosts, records
from lab.hostlab.lab import Lab, kept
from lab.hostlab.lvm import San
from oned.agent.protocol.disk_types.lvm import mapped_name
from oned.model.vm_states import State
from tests.cloud.every_operation import SECONDS, Marked, Site

KINDS = ("thick", "thin", "lvm")
DISTINCT_KINDS = ("thick", "lvm")
"""Enough for a VM that exists: "thin" has the datastores of the first, and the second's pools."""
SAN_IMAGES, SAN_SYSTEM, FILE_IMAGES, COPIES = range(100, 104)
MARKER_OFFSET = 0x80000
"""Where ``Marked`` writes."""
TIMEOUTS = """
TIMEOUTS = [ SSH = 90, LIBVIRT = 180, MOUNT = 60, COMMAND = 1200, UNPLUG = 300 ]
MONITORING_INTERVAL_HOST = 600
"""


@contextmanager
def cleared(san: San) -> Iterator[Lab]:
    """The session's hosts without guests, zone or volume groups. Booting others takes minutes."""
    with kept(san.lab.folder) as lab, pytest.MonkeyPatch.context() as patch:
        patch.setattr("lab.cloudlab.cloud.WAIT_SECONDS", 600)
        patch.setattr("lab.cloudlab.cloud.POLL_SECONDS", 1)
        if san.groups:
            san.groups.clear()
            san.start()
        yield lab
        assert not records.overlaps(lab.runs())
        assert not lab.denials()


def create_groups(lab: Lab, luns: Sequence[str], metadata: str = "128m") -> None:
    names = {f"/dev/mapper/lun{number}": it for number, it in enumerate(luns, 1)}
    full_hosts.follow(lab.hosts[0], "lvm.md#Create the volume groups", names | {"128m": metadata})


@contextmanager
def sites(lab: Lab, folder: Path) -> Iterator[dict[str, Site]]:
    """A zone with the manual's datastores, by their kind. Their volume groups must exist."""
    gates.install(lab, in_programs=False)
    with servers.running(folder / "zone", lab) as zone:
        zone.configure(lambda _: TIMEOUTS)
        cloud = Cloud(zone.client(), lab)
        _create_datastores(cloud, folder)
        cloud.register()
        template = f"DS_MAD=fs TM_MAD=fs_lvm_ssh BRIDGE_LIST={lab.hosts[0].address}"
        thick = cloud.ensure("datastore", "thick-images", template, -1)
        places = (thick, COPIES), (FILE_IMAGES, COPIES), (SAN_IMAGES, SAN_SYSTEM)
        found = {
            kind: Site(cloud, zone, images, system, system, "raw")
            for kind, (images, system) in zip(KINDS, places, strict=True)
        }
        for each in found.values():
            cloud.call("datastore.update", each.images, "SAFE_DIRS=/shared", 1)
        for each in found.values():
            each.wait_for_datastore(each.images)
            each.wait_for_datastore(each.system)
        yield found
        assert not zone.exceptions()


def _create_datastores(cloud: Cloud, folder: Path) -> None:
    (auth := folder / "auth").write_text(cloud.client.session)
    environment = os.environ | {"ONE_XMLRPC": cloud.client.endpoint, "ONE_AUTH": str(auth)}
    environment["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    script = full_hosts.commands("lvm.md#Create the datastores")
    script = script.replace("node1", cloud.lab.hosts[0].address)
    subprocess.run(["bash", "-eo", "pipefail", "-c", script], env=environment, check=True)


def volumes_of(guest: Marked) -> list[str]:
    """Its writable volumes."""
    disks = guest.cloud.info("vm", guest.vm).iterfind("TEMPLATE/DISK")
    return [it.findtext("LV_NAME", "") for it in disks if it.findtext("TYPE") != "CDROM"]


def check_placement(san: San, guest: Marked) -> None:
    """Its volumes and their pools are active on its host, and nowhere else."""
    found, names = san.volumes(), volumes_of(guest)
    pools = (f"{it.partition('/')[0]}/{found[it]['pool_lv']}_tmeta" for it in names)
    devices = {mapped_name(it) for it in (*names, *pools) if "/_tmeta" not in it}
    home = guest.host.name if guest.state.is_on_host else ""
    for host in guest.cloud.lab.hosts:
        wanted = devices if host.name == home else set()
        settle(lambda h=host, w=wanted: (devices & set(san.active(h))) ^ w, SECONDS / 10)


def terminate(san: San, guest: Marked) -> None:
    """Nothing of it may be left, on the disk or on a host."""
    guest.act("terminate-hard", State.DONE)
    names = [f"{prefix}-one-{guest.vm}-" for prefix in ("lv", "vm")]
    names += [it.replace("-", other) for it in names for other in ("--", "_")]

    def left() -> list[str]:
        devices = (it for host in guest.cloud.lab.hosts for it in san.active(host))
        return [it for it in (*san.volumes(), *devices) if any(name in it for name in names)]

    settle(left, SECONDS / 10)
