"""Disk resize, save-as and snapshots, decided without a server. The tests answer for the host."""

from contextlib import closing

import pytest

from oned.model.calls.failures import Code, Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.model.tables.orders import OpenOrder
from oned.model.vm_states import State
from oned.resources.vms.steps.snapshots import checks
from tests.oned.resources.support.decisions import ALICE
from tests.oned.resources.support.hotplug_zone import (
    DATA,
    DELETE,
    DELETE_DB,
    FAILURE,
    RECREATE,
    RETRY,
    SUCCESS,
    Zone,
)
from tests.oned.resources.support.life_cycle import undone
from tests.oned.resources.support.recoveries import recover

SYSTEM, PERSISTENT, CDROM, VOLATILE = range(4)
DATA_IMAGE, NEW_IMAGE = 2, 3
CALLS = {
    "diskresize": (PERSISTENT, "300"),
    "disksaveas": (PERSISTENT, "copy", "", 0),
    "disksnapshotcreate": (PERSISTENT, ""),
    "disksnapshotrevert": (PERSISTENT, 0),
    "disksnapshotdelete": (PERSISTENT, 0),
    "disksnapshotrename": (PERSISTENT, 0, "new"),
    "snapshotcreate": ("",),
    "snapshotrevert": (0,),
    "snapshotdelete": (0,),
}


class Disks(Zone):
    def order(self):
        rows = self.rows("SELECT body FROM open_orders")
        return OpenOrder.parse(rows[0][0]) if rows else None

    def begin(self, method, *arguments):
        return self(ALICE, f"one.vm.{method}", 0, *arguments)

    def do(self, method, *arguments):
        answer = self.begin(method, *arguments)
        self.finish()
        return answer

    def refuses(self, text, method, *arguments):
        before = self.admin("vm.info", 0, False), self.usage()
        with pytest.raises(Failure, match=text):
            self.begin(method, *arguments)
        assert (self.admin("vm.info", 0, False), self.usage()) == before

    def tree(self, kind="vm", oid=0):
        """Return each snapshot's parent, and the active snapshots."""
        ids, parents, active = (
            list(map(int, self.shown(f"SNAPSHOTS/{path}", kind, oid)))
            for path in ("SNAPSHOT/ID", "SNAPSHOT/PARENT", "SNAPSHOT[ACTIVE]/ID")
        )
        return dict(zip(ids, parents, strict=True)), active

    def used(self):
        """Return alice's megabytes in the system datastore, and in the image datastore."""
        paths = (
            "VM_QUOTA/VM[1]/SYSTEM_DISK_SIZE_USED",
            "DATASTORE_QUOTA/*[IMAGES_USED > 0]/SIZE_USED",
        )
        return tuple(sum(map(int, self.shown(path, "user", 2))) for path in paths)

    def prepare_for(self, method):
        self.do("disksnapshotcreate", PERSISTENT, "")
        if method.startswith("snapshot"):
            self.do("snapshotcreate", "")
        elif method == "disksnapshotrevert":
            self.act("poweroff")


@pytest.fixture
def zone():
    with closing(Disks()) as zone:
        disks = f"DISK=[IMAGE=linux] {DATA} DISK=[IMAGE=cd] DISK=[TYPE=fs,SIZE=32,FORMAT=qcow2]"
        zone.fill(zone.start, disks)
        assert zone.used() == (800, 768)
        yield zone


def test_the_tree_follows_reverts_and_deletions(zone):
    assert [zone.do("disksnapshotcreate", SYSTEM, name) for name in ("a", "b")] == [0, 1]
    zone.do("diskresize", SYSTEM, "1G")
    zone.act("poweroff")
    zone.do("disksnapshotrevert", SYSTEM, 0)
    zone.do("disksnapshotcreate", SYSTEM, "")
    zone.do("disksnapshotrename", SYSTEM, 1, "<TEMPLATE> & co")
    assert zone.tree() == ({0: -1, 1: 0, 2: 0}, [2])
    assert zone.shown("SNAPSHOTS/*/CHILDREN | SNAPSHOTS/*/NAME") == ["1,2", "a", "<TEMPLATE> & co"]
    assert zone.used() == (800 + 3 * 256, 768)
    zone.do("disksnapshotdelete", SYSTEM, 2)
    assert zone.tree() == ({0: -1, 1: 0}, [0])
    zone.do("disksnapshotdelete", SYSTEM, 0)
    assert zone.tree() == ({1: -1}, [])
    assert zone.do("disksnapshotcreate", SYSTEM, "") == 3


@pytest.mark.parametrize(
    ("action", "method", "state"),
    [
        ("reboot", "diskresize", "DISK_RESIZE"),
        ("undeploy", "diskresize", "DISK_RESIZE_UNDEPLOYED"),
        ("stop", "disksaveas", "HOTPLUG_SAVEAS_STOPPED"),
        ("suspend", "disksnapshotcreate", "DISK_SNAPSHOT_SUSPENDED"),
        ("poweroff", "disksnapshotdelete", "DISK_SNAPSHOT_DELETE_POWEROFF"),
        ("reboot", "snapshotrevert", "HOTPLUG_SNAPSHOT"),
    ],
)
def test_a_vm_returns_to_its_state(zone, action, method, state):
    zone.prepare_for(method)
    zone.act(action)
    before = zone.state()
    zone.begin(method, *CALLS[method])
    assert zone.state() is State[state]
    zone.finish()
    assert zone.state() is before


def test_bad_requests_change_nothing(zone, monkeypatch):
    zone.refuses("greater than current", "diskresize", SYSTEM, "256")
    zone.refuses("not a valid integer", "diskresize", SYSTEM, "large")
    zone.refuses("read-only", "diskresize", CDROM, "300")
    zone.refuses("disk does not exist", "diskresize", 4, "300")
    zone.refuses("volatile", "disksnapshotcreate", VOLATILE, "")
    zone.refuses("readonly", "disksnapshotcreate", CDROM, "")
    zone.refuses("one line", "disksnapshotcreate", SYSTEM, "a\nb")
    zone.refuses("wrong state RUNNING", "disksnapshotrevert", SYSTEM, 0)
    zone.refuses("Snapshot does not exist", "disksnapshotdelete", SYSTEM, 0)
    zone.refuses("Snapshot does not exist", "disksaveas", SYSTEM, "copy", "", 0)
    zone.refuses("valid IMAGE_ID", "disksaveas", VOLATILE, "copy", "", -1)
    zone.refuses("already taken", "disksaveas", SYSTEM, "linux", "", -1)
    zone.refuses("only be saved as", "disksaveas", SYSTEM, "copy", "KERNEL", -1)
    zone.refuses("does not exist", "snapshotrevert", 0)
    zone.complete("attach", "DISK=[TYPE=swap,SIZE=1]")
    zone.refuses("disk 5 is raw", "snapshotcreate", "")
    monkeypatch.setattr(checks, "SNAPSHOTS_MAX", 1)
    zone.do("disksnapshotcreate", SYSTEM, "")
    zone.refuses("at most 1 snapshots", "disksnapshotcreate", SYSTEM, "")


@pytest.mark.parametrize(
    ("quota", "methods"),
    [
        ("VM=[SYSTEM_DISK_SIZE=1060]", "diskresize disksnapshotcreate snapshotcreate"),
        ("DATASTORE=[ID=1,SIZE=1030]", "diskresize disksnapshotcreate disksaveas"),
    ],
)
def test_quotas_are_enforced(zone, quota, methods):
    zone.do("disksnapshotcreate", PERSISTENT, "")
    zone.admin("user.quota", 2, TemplateArgument.parse(quota))
    for method in methods.split():
        zone.refuses("quota", method, *CALLS[method])


def test_rights_and_locks(zone):
    zone.do("disksnapshotcreate", PERSISTENT, "")
    zone.admin("image.chown", DATA_IMAGE, 0, 0)
    for method in ("diskresize", "disksnapshotcreate", "disksnapshotdelete"):
        zone.refuses("MANAGE IMAGE", method, *CALLS[method])
    for verb in ("delete", "revert", "flatten"):
        with pytest.raises(Failure, match="MANAGE IMAGE"):
            zone(ALICE, f"one.image.snapshot{verb}", DATA_IMAGE, 0)
    for change in (("vm.chown", 0, 0, 0), ("vm.lock", 0, 1, False)):
        with undone(zone):
            zone.admin(*change)
            for method, arguments in CALLS.items():
                with pytest.raises(Failure) as refused:
                    zone.begin(method, *arguments)
                assert refused.value.code is Code.AUTHORIZATION


@pytest.mark.parametrize("found_mb", [256, 300])
def test_a_failed_resize_ends_with_the_size_on_the_host(zone, found_mb):
    zone.begin("diskresize", PERSISTENT, "300")
    zone.answer("unknown")
    assert zone.answer(size_mb=found_mb, details={"snapshots": []}) == "settle-disk"
    assert zone.shown("SIZE", "image", DATA_IMAGE) == [str(found_mb)]
    assert zone.used() == (544 + found_mb, 512 + found_mb)


@pytest.mark.parametrize("method", [it for it in CALLS if it != "disksnapshotrename"])
def test_recover_leaks_nothing(zone, method):
    zone.prepare_for(method)
    zone.begin(method, *CALLS[method])
    while zone.order():
        for verb in (FAILURE, SUCCESS, RETRY, DELETE, RECREATE, DELETE_DB):
            with undone(zone):
                recover(zone, verb)
                zone.finish()
                assert not zone.shown("TEMPLATE/SNAPSHOT/ACTIVE")
                if zone.state() is not State.DONE:
                    zone.act("terminate-hard")
                for (oid,) in zone.rows("SELECT oid FROM image_pool"):
                    zone.admin("image.delete", oid, False)
                    zone.finish()
                assert zone.usage() == []
        zone.answer("failed", size_mb=256, details={"snapshots": [0]})


def test_snapshots_go_with_a_persistent_image(zone):
    zone.do("disksnapshotcreate", PERSISTENT, "small")
    zone.do("diskresize", PERSISTENT, "300")
    zone.do("disksnapshotcreate", PERSISTENT, "large")
    zone.complete("detach", PERSISTENT)
    saved = {0: -1, 1: 0}, [1]
    assert (zone.tree(), zone.tree("image", DATA_IMAGE)) == (({}, []), saved)
    for method, *arguments in (("persistent", False), ("clone", "copy", -1)):
        with pytest.raises(Failure, match="snapshots"):
            zone.admin(f"image.{method}", DATA_IMAGE, *arguments)

    zone.change("attach", DATA)
    assert zone.order().order["work"]["disk"]["snapshots"] == [0, 1]
    zone.finish()
    used = zone.used()
    assert (zone.tree(), used) == (saved, (544 + 856, 512 + 856))
    zone.do("diskresize", 5, "400")
    for disk in (SYSTEM, 5):
        zone.do("disksnapshotcreate", disk, "never saved")
    zone.admin("vm.recover", 0, RECREATE)
    zone.finish()
    assert (zone.tree(), zone.tree("image", DATA_IMAGE), zone.used()) == (saved, saved, used)


def test_recreating_keeps_the_snapshots_that_were_saved(zone):
    zone.do("disksnapshotcreate", PERSISTENT, "")
    zone.admin("vm.action", "terminate-hard", 0)
    assert [zone.answer(), zone.answer()] == ["destroy", "save"]
    for _ in range(2):
        zone.admin("vm.recover", 0, RECREATE)
        zone.finish()
        zone.admin("vm.deploy", 0, 0, False, -1, "")
        zone.finish()
    assert zone.tree("image", DATA_IMAGE) == ({0: -1}, [0])


def test_image_snapshots(zone):
    for size in ("300", "400", "500"):
        zone.do("disksnapshotcreate", PERSISTENT, "")
        zone.do("diskresize", PERSISTENT, size)
    with pytest.raises(Failure, match="in state USED_PERS"):
        zone.admin("image.snapshotrevert", DATA_IMAGE, 0)
    zone.complete("detach", PERSISTENT)

    zone.admin("image.snapshotrevert", DATA_IMAGE, 0)
    zone.refuses("it is locked", "attach", TemplateArgument.parse(DATA))
    zone.finish()
    zone.admin("image.snapshotdelete", DATA_IMAGE, 1)
    zone.finish()
    zone.admin("image.snapshotflatten", DATA_IMAGE, 2)
    zone.answer("failed", size_mb=256)
    assert zone.tree("image", DATA_IMAGE) == ({0: -1, 2: 0}, [0])
    assert zone.used()[1] == 512 + 256 + 256 + 400

    zone.admin("image.snapshotflatten", DATA_IMAGE, 2)
    assert zone.finish() == ["revert-image", "delete-image-snapshots"]
    assert zone.shown("SIZE | STATE | .//ERROR | .//SNAPSHOT", "image", DATA_IMAGE) == ["400", "1"]
    assert zone.used()[1] == 512 + 400


@pytest.mark.parametrize(("outcome", "state"), [("done", "1"), ("failed", "5")])
def test_a_saved_image_is_locked_until_it_is_complete(zone, outcome, state):
    zone.do("disksnapshotcreate", SYSTEM, "")
    zone.do("diskresize", SYSTEM, "300")
    assert zone.begin("disksaveas", SYSTEM, "copy", "DATABLOCK", 0) == NEW_IMAGE
    assert zone.shown("TYPE | SIZE | STATE", "image", NEW_IMAGE) == ["2", "256", "4"]
    with pytest.raises(Failure, match="recover --failure 0"):
        zone.admin("image.delete", NEW_IMAGE, True)
    zone.answer(outcome)
    zone.finish()
    assert zone.shown("STATE", "image", NEW_IMAGE) == [state]


def test_system_snapshots_are_never_lost_silently(zone):
    zone.admin("host.allocate", "node2", "qemu", "qemu", -1)
    zone.do("disksnapshotcreate", SYSTEM, "")
    assert zone.do("snapshotcreate", "") == 0
    assert zone.shown("TEMPLATE/SNAPSHOT/NAME") == ["snapshot-0"]
    assert zone.used()[0] == 800 + 256 + 128
    zone.refuses("system snapshots", "diskresize", SYSTEM, "300")
    with pytest.raises(Failure, match="would lose the system snapshots"):
        zone.admin("vm.migrate", 0, 1, True, False, -1, 0)
    zone.act("poweroff")
    zone.refuses("system snapshots", "disksnapshotrevert", SYSTEM, 0)
    zone.admin("vm.migrate", 0, 1, False, False, -1, 0)
    zone.answer()
    assert {"disk.0.snap/0", "snap-0.xml"} <= set(zone.order().order["work"]["copies"])
