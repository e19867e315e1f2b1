"""An image gets no second writer while a guest that ``recover --delete-db`` left has it open."""

import pytest

from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.datastores import measurements
from oned.resources.hosts import reports
from oned.resources.images import Image
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, new_call
from tests.oned.resources.support.life_cycle import REPORT, SMALL, SPACE, Cloud

DISK = "DISK=[IMAGE_ID=0]"
DELETE_DB, ENABLED, OFFLINE = 5, 0, 2


class Forgotten(Cloud):
    """VM 0 ran with the persistent image 0, and was deleted from the database."""

    def __init__(self, known, driver="shared", *, is_off=False) -> None:
        super().__init__(known)
        for oid in (0, 1):
            self.admin("datastore.update", oid, TemplateArgument.parse(f"TM_MAD={driver}"), 1)
            known.decide(measurements.record, oid, {"outcome": "done", "space": SPACE})
        self.create_image()
        self.finish_image()
        self.start(SMALL + DISK)
        self.host_id = self.vm().record.hid
        if is_off:
            self.act("poweroff-hard")
            self.answer(self.order().order["work"]["action"], running=False)
        self.admin("host.status", self.host_id, OFFLINE)
        self.admin("vm.recover", 0, DELETE_DB)
        self.admin("host.status", self.host_id, ENABLED)
        known.decide(reports.record, self.host_id, REPORT)

    def report(self, *domains, seconds_later=1):
        time = new_call(self.known, ONEADMIN).now + seconds_later
        report = REPORT | {"domains": dict.fromkeys(domains, "uuid")}
        self.known.observed.hosts[self.host_id] = time, report

    def is_refused(self) -> bool:
        try:
            oid = self.create(SMALL + DISK)
        except Failure as failure:
            if "virsh destroy one-0" not in failure.text:
                raise
            assert not Image.load(self.known, 0).vms
            return True
        self.act("terminate", oid)
        return False

    def rows(self):
        return self.known.rows("SELECT name FROM system_attributes WHERE name LIKE 'FORGOTTEN%'")


def test_the_image_is_free_once_a_later_report_lacks_the_guest(known):
    cloud = Forgotten(known)
    assert cloud.is_refused(), "a new leader has no report yet"
    cloud.report(seconds_later=-1)
    assert cloud.is_refused(), "the guest may have started after this report"
    cloud.report("one-0")
    assert cloud.is_refused()
    cloud.report("one-7")
    assert not cloud.is_refused()
    assert not cloud.rows()


def test_it_is_neither_attached_nor_used_as_a_base(known):
    cloud = Forgotten(known)
    cloud.report("one-0")
    with pytest.raises(Failure, match="deleted VM 0 may still write"):
        known(ALICE, "one.vm.attach", cloud.start(), TemplateArgument.parse(DISK))
    cloud.admin("image.persistent", 0, False)
    assert cloud.is_refused()


@pytest.mark.parametrize("fate", ["silent", "offline", "deleted"])
def test_a_host_that_is_gone_holds_no_image(known, fate):
    cloud = Forgotten(known)
    if fate == "silent":
        known.decide(reports.record_error, cloud.host_id, "No route to host")
    elif fate == "offline":
        cloud.report("one-0")
        cloud.admin("host.status", cloud.host_id, OFFLINE)
    else:
        cloud.admin("host.delete", cloud.host_id)
    assert not cloud.is_refused()


def test_a_host_that_returns_with_the_guest_holds_the_image_again(known):
    cloud = Forgotten(known)
    known.decide(reports.record_error, cloud.host_id, "No route to host")
    assert not cloud.is_refused()
    cloud.report("one-0")
    assert cloud.is_refused()


def test_a_vm_that_was_off_holds_its_image_only_if_it_is_reported(known):
    cloud = Forgotten(known, is_off=True)
    assert not cloud.is_refused()
    cloud.report("one-0")
    assert cloud.is_refused()


def test_a_guest_with_its_own_copy_holds_no_image(known):
    cloud = Forgotten(known, "ssh")
    cloud.report("one-0")
    assert not cloud.is_refused()


def test_the_note_goes_with_the_image(known):
    cloud = Forgotten(known)
    assert cloud.rows()
    cloud.admin("image.delete", 0, False)
    cloud.answer("remove", kind="IMAGE")
    assert not cloud.rows()
