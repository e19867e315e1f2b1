"""Full hosts for guests on LVM, and what must hold on their shared disk."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from lab.cloudlab.cloud import settle
from lab.hostlab import records
from lab.hostlab.lab import Lab, kept
from lab.hostlab.lvm import San
from oned.agent.protocol.disk_types.lvm import mapped_name
from oned.model.vm_states import State
from tests.cloud.every_operation import SECONDS, Marked

MARKER_OFFSET = 0x80000
"""Where ``Marked`` writes."""
TIMEOUTS = "TIMEOUTS = [ SSH = 90, LIBVIRT = 180, MOUNT = 60, COMMAND = 1200, UNPLUG = 300 ]"


@contextmanager
def cleared(san: San) -> Iterator[Lab]:
    """The session's hosts without guests, zone or volume groups. Booting others takes minutes."""
    with kept(san.lab.folder) as lab, pytest.MonkeyPatch.context() as patch:
        patch.setattr("lab.cloudlab.cloud.WAIT_SECONDS", 600)
        patch.setattr("lab.cloudlab.cloud.POLL_SECONDS", 1)
        san.groups.clear()
        san.start()
        yield lab
        assert not records.overlaps(lab.runs())
        assert not lab.denials()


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
