"""The decisions of migrations, with the hosts' answers given by the test."""

import pytest
from lxml import etree

from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.model.tables import orders
from oned.model.vm_states import State
from oned.resources.hosts.model import MONITORED, Host
from oned.resources.reactions import results
from oned.resources.vms.lifecycle import Role, engine, store
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import rescheduling
from oned.resources.vms.scheduler.offers import Offers
from oned.resources.vms.steps.migration.tables import MARKS, ROUTES
from tests.oned.resources.support.decisions import ALICE, ONEADMIN

FAILURE, SUCCESS, RETRY, DELETE = range(4)


class Zone:
    """VM 0 of alice runs on host 0, ``old``."""

    def __init__(self, known, datastores=("ssh", "shared")):
        self.known = known
        self.call("cluster.allocate", "east")
        for name, driver, cluster in (
            ("old", "qemu", 0),
            ("new", "qemu", 0),
            ("far", "qemu", 100),
            ("kvm", "kvm", 0),
        ):
            oid = self.call("host.allocate", name, driver, driver, cluster)
            with known.draft() as draft:
                host = draft.edit(Host, oid)
                host.state = MONITORED
                host.share.update(MAX_CPU=400, MAX_MEM=2**30)
        for driver in datastores:
            text = f"NAME={driver} TYPE=SYSTEM_DS TM_MAD={driver}"
            self.call("datastore.allocate", TemplateArgument.parse(text), -1)
        self.call("user.allocate", "alice", "password", "core", [])
        self.deploy()

    def call(self, method, *arguments, caller=ONEADMIN):
        return self.known(caller, f"one.{method}", *arguments)

    def deploy(self, host=0, datastore=0, cpu=1, extra=""):
        template = TemplateArgument.parse(f"CPU={cpu} MEMORY=64 {extra}")
        vm = self.call("vm.allocate", template, True, caller=ALICE)
        self.call("vm.deploy", vm, host, False, datastore, "")
        self.run()
        return vm

    def migrate(self, *, vm=0, host=1, live=False, enforce=False, datastore=-1, mode=0, **more):
        self.call("vm.migrate", vm, host, live, enforce, datastore, mode, **more)

    def open(self):
        return [orders.OpenOrder.parse(row.body) for row in orders.ROWS.find(self.known)]

    def answer(self, outcome="done", **result):
        row = self.open()[0]
        self.known.decide(results.finish, row, {"outcome": outcome, "message": "no", **result})
        return f"{row.order['work'].get('verb', row.order['work']['action'])}@{row.target.host}"

    def run(self, count=20):
        """Let orders succeed, and list them."""
        return " ".join(self.answer() for _ in range(count) if self.open())

    def error(self, oid=0):
        return Vm.load(self.known, oid).template.get("ERROR")

    def work(self):
        return self.open()[0].order["work"]

    def where(self, oid=0):
        vm = Vm.load(self.known, oid)
        return vm.lifecycle_state.name, vm.current_history.hostname

    def booked(self):
        return [Host.load(self.known, oid).share["CPU_USAGE"] for oid in (0, 1)]

    def reschedule(self, vm):
        offers = Offers()
        for oid in range(4):
            offers.put_host(oid, Host.load(self.known, oid))
        screening = self.known.decide(rescheduling.screen, vm, offers)
        list(screening.slices)
        host = self.known.decide(rescheduling.plan, vm, offers, screening)
        self.known.decide(rescheduling.carry_out, vm, host)
        return host


@pytest.fixture
def zone(known):
    return Zone(known)


@pytest.mark.parametrize(
    ("options", "steps", "reason"),
    [
        ({"live": True}, "send@old adopt@new", "2"),
        ({}, "save@old receive@new load@new restore@new", "1"),
        ({"mode": 1}, "shutdown@old receive@new boot@new inspect@new", "48"),
        ({"mode": 2}, "destroy@old receive@new boot@new inspect@new", "49"),
    ],
)
def test_the_source_is_deleted_last(zone, options, steps, reason):
    zone.migrate(**options)
    assert zone.booked() == [100, 100]
    assert zone.run() == f"receive@new {steps} release@old vacate@old"
    assert (zone.where(), zone.booked()) == (("RUNNING", "new"), [0, 100])
    old, new = etree.fromstring(str(zone.call("vm.info", 0, False))).iter("HISTORY")
    assert old.findtext("ACTION") == reason
    assert old.findtext("RETIME") == old.findtext("ETIME") == new.findtext("RSTIME") != "0"


def test_a_shared_directory_is_never_deleted(zone):
    zone.migrate(vm=(vm := zone.deploy(datastore=101)), live=True)
    zone.answer("failed")
    assert zone.run() == "release@new"
    zone.migrate(vm=vm, live=True)
    assert zone.run() == "receive@new send@old adopt@new release@old"


@pytest.mark.parametrize(("action", "state"), [("poweroff", "POWEROFF"), ("suspend", "SUSPENDED")])
def test_a_stopped_vm_stays_stopped(zone, action, state):
    zone.call("vm.action", action, 0)
    zone.run()
    zone.migrate(host=0, datastore=100, live=True)
    adapt = " adapt@old" if action == "suspend" else ""
    assert zone.run() == f"receive@old receive@old{adapt} adopt@old vacate@old"
    assert (zone.where(), zone.booked()) == ((state, "old"), [100, 0])
    assert Vm.load(zone.known, 0).current_history.ds_id == 100


@pytest.mark.parametrize(
    ("options", "text"),
    [
        ({"host": 0}, "already running on host"),
        ({"host": 9}, "Error getting host"),
        ({"host": 2}, "the datastore is in cluster"),
        ({"host": 3}, "from VM_MAD qemu to VM_MAD kvm"),
        ({"datastore": 1}, "not a system datastore"),
        ({"mode": 3}, "must be 0"),
        ({"enforce": True}, "Not enough CPU"),
        ({"caller": ALICE}, "ADMIN VM"),
    ],
)
def test_refusals(zone, options, text):
    zone.deploy(host=1, cpu=4)
    with pytest.raises(Failure, match=text):
        zone.migrate(**options)


def test_the_quota_of_the_new_cluster_applies(zone):
    zone.call("cluster.adddatastore", 100, 0)
    zone.call("user.quota", ALICE.uid, TemplateArgument.parse("VM=[CLUSTER_IDS=100, VMS=1]"))
    second = zone.deploy()
    zone.migrate(host=2)
    for place in (("SAVE_MIGRATE", "old"), ("RUNNING", "far")):
        assert zone.where() == place
        with pytest.raises(Failure, match="quota"):
            zone.migrate(vm=second, host=2)
        zone.run()


@pytest.mark.parametrize(
    ("moved", "end"), [(True, ("RUNNING", "new")), (False, ("POWEROFF", "old"))]
)
def test_only_the_source_s_record_settles_a_transfer(zone, moved, end):
    zone.migrate(live=True)
    zone.run(1)
    assert [zone.answer("unknown"), zone.answer("failed")] == ["send@old", "recall@old"]
    zone.call("vm.recover", 0, SUCCESS)
    assert zone.answer(running=True, details={"moved": False}) == "probe@new"
    assert zone.answer(running=False, details={"moved": moved}) == "recall@old"
    zone.run()
    assert zone.where() == end


@pytest.mark.parametrize(
    ("action", "mode", "keys"),
    [
        ("", 0, ["host"]),
        ("", 1, ["xml"]),
        ("suspend", 0, ["checkpoint", "host"]),
        ("poweroff", 1, []),
    ],
)
def test_the_target_judges_the_domain_first(zone, action, mode, keys):
    if action:
        zone.call("vm.action", action, 0)
        zone.run()
    before = zone.where()
    zone.migrate(mode=mode)
    assert sorted(zone.work().get("candidate", ())) == keys
    zone.answer("failed")
    assert (zone.run(), zone.where()) == ("release@new discard@new", before)


@pytest.mark.parametrize(("mode", "start"), [(0, "restore"), (1, "boot")])
@pytest.mark.parametrize(("steps", "task"), [(2, "copy the VM's files"), (3, "start the guest")])
def test_a_failed_migration_leaves_the_guest_running(zone, mode, start, steps, task):
    zone.migrate(mode=mode)
    zone.run(steps)
    zone.answer("failed")
    assert zone.run() == f"{start}@old release@new discard@new"
    assert (zone.where(), zone.booked()) == (("RUNNING", "old"), [100, 0])
    assert zone.error().endswith(f"Host new could not {task}, so the VM stays where it was: no")
    record = Vm.load(zone.known, 0).current_history
    assert (record.seq, record.action, record.retime, record.etime) == (0, 0, 0, 0)
    assert not ROUTES.find(zone.known)


def test_shared_storage_is_taken_back_only_after_the_target_has_released_it(zone):
    zone.migrate(vm=(vm := zone.deploy(datastore=101)))
    zone.run(3)
    epoch = zone.work()["machine"]["epoch"]
    assert [zone.answer("unknown"), zone.answer("failed")] == ["load@new", "release@new"]
    assert (zone.where(vm), zone.open()) == (("PROLOG_MIGRATE_FAILURE", "old"), [])
    zone.call("vm.recover", vm, FAILURE)
    assert zone.answer() == "release@new"
    assert zone.work()["machine"]["epoch"] > epoch
    assert zone.run() == "adopt@old restore@old release@new"
    assert zone.where(vm) == ("RUNNING", "old")


@pytest.mark.parametrize(
    ("datastore", "outcome", "rest", "host"),
    [
        (0, "done", "adopt@new release@old vacate@old", "new"),
        (0, "failed", "release@new discard@new", "old"),
        (101, "failed", "release@new adopt@old release@new", "old"),
    ],
)
def test_a_suspended_vm_moves_only_if_its_checkpoint_is_adapted(
    zone, datastore, outcome, rest, host
):
    zone.call("vm.action", "suspend", vm := zone.deploy(datastore=datastore))
    zone.run()
    zone.migrate(vm=vm)
    zone.run(2)
    assert zone.where(vm) == ("PROLOG_MIGRATE_SUSPEND", "old")
    assert zone.answer(outcome, running=False) == "adapt@new"
    assert (zone.run(), zone.where(vm)) == (rest, ("SUSPENDED", host))
    assert ("the VM stays where it was" in zone.error(vm)) == (host == "old")


def test_a_vm_can_be_deleted_after_its_fenced_target_took_the_storage(zone):
    zone.migrate(vm=(vm := zone.deploy(datastore=101)))
    zone.run(3)
    epoch = zone.work()["machine"]["epoch"]
    zone.call("vm.recover", vm, DELETE)
    assert zone.answer() == "release@old"
    with zone.known.draft() as draft, store.editing(draft, draft.edit(Vm, vm)) as run:
        engine.redirect(run, {Role.TARGET}, is_portable=True, restarts=False)
    assert zone.answer() == "release@old"
    assert zone.work()["action"] == "delete"
    assert zone.work()["machine"]["epoch"] > epoch


def test_a_stored_migration_that_is_parked_at_its_copy_can_be_retried(zone):
    zone.migrate()
    zone.run(2)
    with zone.known.draft() as draft, store.editing(draft, draft.edit(Vm, 0)) as run:
        run.orders.clear()
        run.vm.state, run.vm.lcm_state = State.PROLOG_MIGRATE_FAILURE.value
    zone.call("vm.recover", 0, RETRY)
    zone.run()
    assert zone.where() == ("RUNNING", "new")


def test_a_guest_that_may_have_run_on_the_target_never_returns(zone):
    zone.migrate()
    zone.run(4)
    assert len(zone.open()) == 1, "the source keeps its copy"
    assert [zone.answer("unknown"), zone.answer("failed")] == ["restore@new"] * 2
    assert zone.where() == ("BOOT_MIGRATE_FAILURE", "new")
    assert "onevm poweroff --hard 0" in zone.error()


def test_a_few_other_console_ports_are_tried(zone):
    zone.migrate(vm=(vm := zone.deploy(extra="GRAPHICS=[TYPE=VNC]")))
    zone.run(3)
    ports = set()
    while zone.work().get("verb") == "load":
        ports.add(zone.work()["port"])
        zone.answer("failed", message="Failed to reserve port")
    zone.run()
    assert (len(ports), zone.where(vm)) == (4, ("RUNNING", "old"))


def test_a_suspended_guest_that_cannot_be_restored_can_be_discarded(zone):
    zone.call("vm.action", "suspend", 0)
    zone.run()
    zone.call("vm.action", "resume", 0)
    zone.answer("failed")
    zone.run()
    assert "onevm poweroff --hard 0" in zone.error()
    with pytest.raises(Failure, match="not available for state SUSPENDED"):
        zone.call("vm.action", "poweroff", 0)
    for outcome, state in (("failed", "SUSPENDED"), ("done", "POWEROFF")):
        zone.call("vm.action", "poweroff-hard", 0)
        assert (zone.answer(outcome), zone.where()) == ("discard@old", (state, "old"))


@pytest.mark.parametrize("is_pending", [False, True])
def test_a_stopped_vm_keeps_its_memory_until_it_is_discarded(zone, is_pending):
    zone.call("vm.action", "stop", vm := zone.deploy(datastore=101))
    zone.run()
    for host, name in enumerate(("old", "new")):
        zone.call("vm.deploy", vm, host, False, 101, "")
        zone.run(1)
        assert zone.answer("failed") == f"load@{name}"
        zone.run()
        assert (zone.where(vm)[0], zone.booked()) == ("STOPPED", [100, 0])
    assert f"onevm undeploy --hard {vm}" in zone.error(vm)
    if is_pending:
        zone.call("vm.action", "resume", vm)
    zone.call("vm.action", "undeploy-hard", vm)
    assert (zone.run(), zone.where(vm)[0]) == ("discard@new", "UNDEPLOYED")
    zone.call("vm.deploy", vm, 0, False, 101, "")
    assert zone.run() == "fetch@old adopt@old boot@old"


@pytest.mark.parametrize("code", [FAILURE, SUCCESS, RETRY, DELETE])
@pytest.mark.parametrize(("options", "steps"), [({"live": True}, 3), ({}, 5), ({"mode": 1}, 5)])
def test_recover_in_each_step_leaves_one_placement_at_most(zone, options, steps, code):
    for count in range(steps):
        before, vm = sum(zone.booked()), zone.deploy()
        zone.migrate(vm=vm, **options)
        zone.run(count)
        zone.call("vm.recover", vm, code)
        zone.run()
        state = Vm.load(zone.known, vm).lifecycle_state.name
        assert state in (["DONE"] if code == DELETE else ["RUNNING", "POWEROFF", "SUSPENDED"])
        assert sum(zone.booked()) - before == (0 if code == DELETE else 100)
        assert not ROUTES.find(zone.known)


def test_the_scheduler_moves_two_vms_at_a_time_while_they_fit(zone):
    vms = [0, zone.deploy(), zone.deploy(), large := zone.deploy(cpu=2)]
    with pytest.raises(Failure, match="ADMIN VM"):
        zone.call("vm.action", "resched", 0, caller=ALICE)
    for vm in vms:
        zone.call("vm.action", "resched", vm)
    assert [zone.reschedule(vm) for vm in vms] == [1, 1, None, None]
    assert zone.where() == ("MIGRATE", "old")
    zone.run()
    assert zone.reschedule(2) == 1
    with pytest.raises(Failure, match="Not enough CPU"):
        zone.reschedule(large)
    zone.call("vm.action", "unresched", large)
    assert zone.reschedule(large) is None
    assert not MARKS.find(zone.known)


def test_an_abandoned_directory_is_discarded_with_its_own_epoch(zone):
    zone.migrate(host=0, datastore=100, live=True)
    created = zone.open()[0].order["work"]["machine"]
    zone.answer("failed")
    assert zone.open()[0].order["work"]["machine"] == created
    assert zone.run() == "discard@old"
