"""A guest's memory goes only to hosts that have the machine type of its boot."""

import pytest

from oned.model.calls.failures import Failure
from oned.resources.vms.machine.booted import _store
from oned.resources.vms.model import Vm
from tests.oned.resources.support.scheduling_zone import Zone, parse

OLD, NEW, OTHER = range(3)
LACK = "No machine type pc-i440fx-10.0, with which the guest has booted"
SAVE, POWEROFF = range(2)


def install(zone, host, *versions):
    names = " ".join(f"pc-{chipset}-{it}" for it in versions for chipset in ("i440fx", "q35"))
    aliases = f"pc:pc-i440fx-{versions[-1]} q35:pc-q35-{versions[-1]}"
    zone.set("host", host, f'KVM_MACHINES="pc q35 {names}" MACHINE_ALIASES="{aliases}"')


def mixed_zone(known):
    zone = Zone(known)
    install(zone, OLD, "7.2")
    install(zone, NEW, "7.2", "10.0")
    install(zone, OTHER, "7.2")
    return zone


@pytest.fixture
def zone(known):
    return mixed_zone(known)


def migrate(zone, host, *, live=False, mode=SAVE):
    zone.call("vm.migrate", 0, host, live, False, -1, mode)
    zone.run()
    assert zone.hosts([0]) == [host]


def act(zone, *actions):
    for action in actions:
        zone.call("vm.action", action, 0)
        zone.run()


def booted(zone):
    return "".join(zone.shown("vm", 0, "TEMPLATE/OS/BOOTED_MACHINE"))


@pytest.mark.parametrize("live", [True, False])
def test_a_guest_returns_until_it_boots_on_the_newer_host(zone, live):
    zone.deploy(host=OLD)
    for host in (NEW, OLD, NEW):
        migrate(zone, host, live=live)
    assert booted(zone) == "pc-i440fx-7.2"
    act(zone, "poweroff", "resume")
    with pytest.raises(Failure, match=rf"cannot keep its memory on host \[0\]: {LACK}"):
        migrate(zone, OLD, live=live)
    migrate(zone, OLD, mode=POWEROFF)
    assert booted(zone) == "pc-i440fx-7.2"


@pytest.mark.parametrize(
    ("text", "machine"),
    [("OS=[MACHINE=q35]", "pc-q35-10.0"), ("OS=[MACHINE=pc-i440fx-7.2]", "pc-i440fx-7.2")],
)
def test_only_an_alias_follows_the_host(zone, text, machine):
    zone.deploy(text, host=NEW)
    assert booted(zone) == machine


def test_the_scheduler_skips_older_hosts(zone):
    zone.deploy(host=NEW)
    assert zone.why(0)[OLD] == LACK
    with pytest.raises(Failure, match=LACK):
        zone.next_host(0)
    install(zone, OTHER, "7.2", "10.0")
    assert zone.next_host(0) == OTHER


def test_a_plan_skips_older_hosts(zone):
    install(zone, OTHER, "7.2", "10.0")
    for _ in range(4):
        zone.deploy(host=NEW)
    assert set(zone.optimize().values()) == {OTHER}


def test_a_checkpoint_stays_away_from_older_hosts(zone):
    zone.deploy(host=NEW)
    act(zone, "suspend")
    with pytest.raises(Failure, match=LACK):
        migrate(zone, OLD)
    act(zone, "stop")
    with pytest.raises(Failure, match=LACK):
        zone.call("vm.deploy", 0, OLD, False, -1, "")
    act(zone, "resume")
    assert zone.why(0) == [LACK, None, LACK]


def test_a_restored_checkpoint_is_no_boot(zone):
    zone.deploy(host=OLD)
    act(zone, "stop")
    zone.call("vm.deploy", 0, NEW, False, -1, "")
    zone.run()
    assert (zone.where(), booted(zone)) == (("RUNNING", "b"), "pc-i440fx-7.2")


def test_a_vm_that_is_off_moves_anywhere(zone):
    zone.deploy(host=NEW)
    act(zone, "poweroff")
    migrate(zone, OLD)


def test_a_guest_of_a_fenced_host_restarts_anywhere(zone):
    zone.deploy(host=NEW)
    zone.declare(NEW)
    assert zone.next_host(0) == OLD


def test_a_user_cannot_change_the_record(zone):
    zone.deploy("OS=[BOOTED_MACHINE=pc-i440fx-7.2]", host=NEW)
    zone.call("vm.updateconf", 0, parse("OS=[BOOTED_MACHINE=pc-i440fx-7.2]"), 1)
    assert booted(zone) == "pc-i440fx-10.0"


def test_a_boot_on_a_host_that_reports_nothing_drops_the_record(zone):
    zone.deploy(host=NEW)
    zone.set("host", NEW, 'MACHINE_ALIASES=""')
    act(zone, "poweroff", "resume")
    assert booted(zone) == ""


def test_without_a_record_the_present_host_counts(zone):
    zone.deploy(host=OLD)
    migrate(zone, NEW, live=True)
    with zone.known.draft() as draft:
        _store(draft.edit(Vm, 0), "BOOTED_MACHINE", "")
    with pytest.raises(Failure, match=LACK):
        migrate(zone, OLD, live=True)
