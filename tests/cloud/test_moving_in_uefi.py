"""Guests whose UEFI variables only libvirt knows keep them, and their Secure Boot.

The firmware counts its boots in the variable MTC, whose first value depends on its package. The
templates do not mention UEFI, as if it came from a cluster's default.
"""

import gzip
import re
from base64 import b64decode
from types import SimpleNamespace

import pytest

from lab.cloudlab.cloud import settle
from lab.hostlab import guests
from lab.hostlab.lab import Host
from oned.model.vm_states import State
from tests.cloud.moving import Administrator, guest_of, host_of, migrate
from tests.cloud.old_cloud import OldCloud, OldVm, sh, virsh

pytestmark = [pytest.mark.integration, pytest.mark.timeout(1500)]

COUNTER = re.compile("MTC\0".encode("utf-16-le") + b"(....)", re.DOTALL)


def boots(host: Host, path: str) -> int:
    content = b64decode(sh(host, '[ ! -e "$0" ] || gzip -1 <"$0" | base64', path))
    counts = (int.from_bytes(it, "little") for it in COUNTER.findall(gzip.decompress(content)))
    return max((count for count in counts if count < 100), default=0)


def wait_for_boots(host: Host, path: str, count: int) -> None:
    settle(lambda: (seen := boots(host, path)) != count and f"{path} has {seen} boots", 120)


def first_count(vm: OldVm) -> int:
    """Return the counter after the first boot, which starts with the template's."""
    return boots(vm.host, re.findall("<nvram template='([^']+)'", vm.started_as)[0]) + 1


def stray(vm: OldVm) -> str:
    return f"/var/lib/libvirt/qemu/nvram/{vm.domain}_VARS.fd"


def own(vm: OldVm) -> str:
    return f"{vm.directory}/{vm.domain}_VARS.fd"


@pytest.fixture(scope="module")
def moved(lab, tmp_path_factory):
    old = OldCloud(lab)
    nas, shared = old.shared_datastores()
    local, thin = old.image("tiny", guests.tiny()), old.image("thin", guests.tiny(), nas)
    vms = {}
    for state, image, datastore in (
        ("RUNNING", local, 0),
        ("SUSPENDED", local, 0),
        ("POWEROFF", local, 0),
        ("UNDEPLOYED", thin, shared),
    ):
        options = {"state": state, "datastore": datastore, "has_secure_boot": True}
        vm = vms[state] = old.boot(state, 1, [image], **options)
        wait_for_boots(vm.host, stray(vm), first_count(vm))
        vm.finish()
    old.write_database()
    administrator = Administrator(old, tmp_path_factory.mktemp("administrator"))
    with administrator.inactive_zone() as (zone, cloud):
        off = vms["POWEROFF"]
        off.sh(f"chmod 0 {stray(off)}")
        refusal = administrator.type("onezone activate 0 --check --front-end old", fails=True)
        off.sh(f"chmod 600 {stray(off)}")
        check = administrator.step("5. Check")
        assert "Zone 0 is active" in administrator.step("6. Activate")
        yield SimpleNamespace(old=old, vms=vms, zone=zone, cloud=cloud, checks=(refusal, check))


def test_the_check_refuses_only_variables_that_cannot_be_read(moved):
    refusal, check = moved.checks
    assert refusal.count("UEFI variables cannot be kept") == 1
    assert f"{stray(moved.vms['POWEROFF'])}' for reading: Permission denied" in refusal
    assert "UEFI" not in check


def check_next_boot(guest, vm: OldVm, count: int) -> None:
    guest.act("resume", State.RUNNING)
    host = host_of(guest)
    wait_for_boots(host, own(vm), first_count(vm) + count - 1)
    xml = virsh(host, "dumpxml", vm.domain)
    assert "secure='yes'" in xml
    assert f"/{vm.oid}/{vm.domain}_VARS.fd</nvram>" in xml
    guest.act("poweroff-hard", State.POWEROFF)


def test_a_running_guest_keeps_what_it_writes_until_it_stops_by_itself(moved):
    guest, vm = guest_of(moved, "RUNNING"), moved.vms["RUNNING"]
    assert boots(vm.host, own(vm)) == first_count(vm)
    migrate(guest, live=True)
    host = host_of(guest)
    virsh(host, "reset", vm.domain)
    wait_for_boots(host, stray(vm), first_count(vm) + 1)
    virsh(host, "destroy", vm.domain)
    guest.state = State.POWEROFF
    guest.wait()
    migrate(guest, live=False)
    check_next_boot(guest, vm, 3)


def test_a_suspended_guest_keeps_what_it_writes_after_its_resume(moved):
    guest, vm = guest_of(moved, "SUSPENDED"), moved.vms["SUSPENDED"]
    guest.act("resume", State.RUNNING)
    virsh(vm.host, "reset", vm.domain)
    wait_for_boots(vm.host, stray(vm), first_count(vm) + 1)
    guest.act("poweroff-hard", State.POWEROFF)
    check_next_boot(guest, vm, 3)
    assert not vm.host.path(stray(vm)).exists()


@pytest.mark.parametrize("state", ["POWEROFF", "UNDEPLOYED"])
def test_a_guest_without_a_domain_keeps_its_variables(moved, state):
    check_next_boot(guest_of(moved, state), moved.vms[state], 2)
