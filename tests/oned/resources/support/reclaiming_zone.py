"""A restored zone whose VMs are reclaimed, with the checks that every such test ends in."""

from xml.etree import ElementTree as ET

from oned import fsck
from oned.model.vm_states import State
from oned.resources.datastores import measurements
from oned.resources.vms.model import Vm
from tests.oned.resources.support.decisions import ONEADMIN, decided
from tests.oned.resources.support.fencing_zone import LOCAL, A, B, parse
from tests.oned.resources.support.restored_zone import RestoredZone
from tests.oned.resources.support.storage_zone import ready

SPACE = {"total_mb": 9000, "used_mb": 0, "free_mb": 9000}
VAULT = "NAME=vault TYPE=BACKUP_DS DS_MAD=rsync RSYNC_HOST=vault.example RSYNC_USER=oneadmin"


class ReclaimingZone(RestoredZone):
    def vm(self, oid=0):
        return Vm.load(self.known, oid)

    def deploy(self, text="", datastore=LOCAL, host=A, cpu=1):
        return super().deploy(text, datastore, host, cpu)

    def add_image(self, name, text="PERSISTENT=YES"):
        return ready(self.known, f"SIZE=1 DEV_PREFIX=vd {text}", name=name)

    def add_datastore(self, text):
        oid = self.call("datastore.allocate", parse(text), -1)
        self.known.decide(measurements.record, oid, {"outcome": "done", "space": SPACE})
        return oid

    def go_back(self, backup, evidence="records"):
        self.lose_database(backup, evidence)
        return self.compare()

    def ask(self, oid, mode=""):
        """Preview and confirm. Return the result, and the lines that both have in common."""
        preview, changes = decided(self.known, ONEADMIN, "one.zone.reclaim", 0, oid, True, mode)
        assert not changes
        answer = self.call("zone.reclaim", 0, oid, False, mode)
        assert answer == preview.replace("<RESULT>ready", "<RESULT>done")
        self.assert_clean()
        root = ET.fromstring(answer)
        lines = (line.text for line in root if line.tag in ("EFFECT", "OBSTACLE"))
        return root.findtext("RESULT"), "\n".join(lines)

    def reclaim(self, oid=0, mode=""):
        result, text = self.ask(oid, mode)
        assert result == "done", text
        again, changes = decided(self.known, ONEADMIN, "one.zone.reclaim", 0, oid, False, mode)
        assert ("<RESULT>none" in again, changes) == (True, ())
        return text

    def obstacles(self, oid=0, mode=""):
        before = self.back_up().content
        result, text = self.ask(oid, mode)
        assert (result, self.back_up().content == before) == ("blocked", True), text
        return text

    def assert_clean(self):
        assert [finding.text for finding in fsck.check(self.known)] == []

    def assert_manageable(self):
        """Start, migrate, extend, back up and terminate each VM. Then nothing may be booked."""
        assert (self.kinds(), self.held()) == ({}, set())
        self.run()
        vault = self.add_datastore(VAULT)
        for (oid,) in self.known.rows("SELECT oid FROM vm_pool WHERE state != 6"):
            if not self.vm(oid).lifecycle_state.is_on_host:
                self.do("vm.deploy", oid, A, False, -1, "")
            elif self.vm(oid).lifecycle_state is not State.RUNNING:
                self.do("vm.action", "resume", oid)
            target = B if self.vm(oid).record.hid == A else A
            powers_off = "PCI" in self.vm(oid).spec
            self.do("vm.migrate", oid, target, False, False, -1, int(powers_off))
            image = self.add_image(f"extra-{oid}", "")
            self.do("vm.attach", oid, parse(f"DISK=[IMAGE_ID={image}]"))
            self.back_up_vm(oid, vault)
            vm = self.vm(oid)
            assert (vm.lifecycle_state, vm.record.hid) == (State.RUNNING, target)
            assert len(vm.backups.images) == 1
            self.assert_clean()
            self.do("vm.action", "terminate-hard", oid)
        self.assert_clean()
        assert not self.known.rows("SELECT * FROM placements")
        assert not self.known.rows("SELECT * FROM leases WHERE vm_id >= -1")
        assert not self.known.rows("SELECT * FROM system_attributes WHERE name LIKE 'VNC%'")
        assert not self.known.rows("SELECT * FROM vm_accounting WHERE etime = 0")

    def back_up_vm(self, oid, vault):
        self.call("vm.backup", oid, vault, False)
        while sent := self.sent():
            self.answer(min(sent), size_mb=1, details={"source": f"{0xA0000000 + oid:x}"})
