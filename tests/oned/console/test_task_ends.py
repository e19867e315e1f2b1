"""Each task has an end, in Activity and for the notice of its form. The tests answer for hosts."""

import pytest

from oned.controller.maintainer import Maintainer
from oned.model.calls import tasks
from oned.model.calls.draft import Draft
from oned.model.tables import orders
from oned.resources.datastores import measurements
from oned.resources.hosts import reports
from oned.resources.hosts.model import Host
from oned.resources.reactions import results
from oned.resources.vms import lifecycle
from oned.resources.vms.backups.rows import BACKUPS
from oned.resources.vms.history import transitions
from oned.resources.vms.methods import backup_queue, due_actions
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import emptying, scheduling
from oned.resources.vms.scheduler.offers import Offers
from tests.oned.console.browser import new_key, submit
from tests.oned.resources.support.backup_zone import RESTIC
from tests.oned.resources.support.life_cycle import REPORT, SPACE

FLUSH = "Flush for maintenance"


class Zone:
    """Two hosts, and the administrator's browser."""

    def __init__(self, admin, one, database, clock):
        self.admin = admin
        self.one = one
        self.database = database
        self.clock = clock
        self.decide = admin.api.changes.decide

    async def answer(self, outcome="done", **values):
        order = orders.OpenOrder.parse(orders.ROWS.find(self.database)[0].body)
        result = {"outcome": outcome, "message": "No luck", **values}
        await self.decide(results.finish, order, result)

    async def finish(self, **values):
        while orders.ROWS.find(self.database):
            await self.answer(**values)

    async def boot(self, name="web", more=""):
        oid = await self.one("vm.allocate", f"NAME={name} CPU=0.1 MEMORY=64 {more}", False)
        await self.one("vm.deploy", oid, 0)
        await self.finish()
        return oid

    def wait(self, minutes):
        self.clock["ahead"] += 60 * minutes

    async def rows(self, browser=None, **query):
        return (await (browser or self.admin).view(view="activity", **query))["data"]["rows"]

    async def ends(self, task, **query):
        """Return status, reason and minutes of the tasks with this label, oldest first."""
        return [brief(row) for row in reversed(await self.rows(**query)) if row.get("task") == task]


def brief(row):
    seconds = row.get("seconds")
    return row["status"], row["reason"], None if seconds is None else seconds // 60


@pytest.fixture
async def zone(admin, one, database, clock, monkeypatch):
    monkeypatch.setattr("oned.console.ticks.TICK_SECONDS", 0.001)
    zone = Zone(admin, one, database, clock)
    await one("datastore.update", 1, "BRIDGE_LIST=store", 1)
    await zone.decide(measurements.record, 1, {"outcome": "done", "space": SPACE})
    for name in ("node-0", "node-1"):
        await zone.decide(
            reports.record, await one("host.allocate", name, "kvm", "kvm", -1), REPORT
        )
    return zone


async def test_a_creation_lasts_until_the_vm_runs(zone, one, vm):
    assert await zone.ends("Create", id=vm) == [("queued", "", None)]
    await one("vm.deploy", vm, 0)
    zone.wait(2)
    assert await zone.ends("Create", id=vm) == [("running", "Preparing the disks", None)]
    await zone.finish()
    await one("vm.rename", vm, "shop")
    assert await zone.ends("Create", id=vm) == [("done", "", 2)]
    assert await zone.ends("Rename") == [("done", "", None)]


@pytest.mark.parametrize("outcome", ["done", "failed"])
async def test_the_creation_of_a_held_vm_ends_with_its_image(zone, one, outcome):
    await one("image.allocate", "NAME=data TYPE=DATABLOCK SIZE=10", 1)
    vm = await one("vm.allocate", "NAME=web CPU=1 MEMORY=64 DISK=[IMAGE_ID=0]", True)
    assert await zone.ends("Create", id=vm) == [("queued", "Its images are being copied", None)]
    await zone.answer(outcome)
    await zone.decide(scheduling.carry_out, vm, None)
    assert [status for status, *_ in await zone.ends("Create", id=vm)] == [outcome]


async def test_a_failure_is_listed_once_and_outlasts_a_success_in_the_same_second(zone, one):
    vm = await zone.boot()
    for outcome in ("failed", "done"):
        await one("vm.action", "reboot", vm)
        await zone.answer(outcome, running=True)
    failure = ("failed", "Rebooting the guest: No luck", 0)
    assert await zone.ends("Reboot") == [failure, ("done", "", 0)]
    assert await zone.ends("Reboot", group="failed") == [failure]


async def test_a_withdrawn_or_replaced_task_takes_no_credit_for_a_later_one(zone, one):
    vm = await zone.boot()
    for action in ("resched", "unresched", "resched"):
        await one("vm.action", action, vm)
    await one("vm.migrate", vm, 1, True)
    await zone.finish()
    withdrawn = ("cancelled", "Replaced by “Keep on its host”", 0)
    assert await zone.ends("Move to another host") == [withdrawn, ("done", "", 0)]
    await one("vm.migrate", vm, 0, True)
    await one("vm.recover", vm, 0)
    await zone.finish()
    assert await zone.ends("Migrate") == [("done", "", 0), ("cancelled", "", 0)]
    await one("vm.action", "poweroff", vm)
    await one("vm.recover", vm, 3)
    assert await zone.ends("Power off") == [("cancelled", "Replaced by “Delete”", 0)]


@pytest.mark.parametrize("keeps_start", [False, True])
async def test_a_purged_end_is_not_guessed(zone, one, keeps_start):
    vm = await zone.boot()
    await one("vm.action", "reboot", vm)
    zone.wait(2)
    await zone.answer("failed", running=True)
    for _ in range(10):
        await one("vm.action", "reboot", vm)
        await zone.answer(running=True)
    now = (await zone.rows())[0]["time"]
    await one("zone.purge", "history", str(now - 60 if keeps_start else 0), str(now + 60), "", vm)
    assert (await zone.ends("Reboot"))[:2] == [("accepted", "", None), ("done", "", 0)]


async def test_another_server_follows_a_submit_without_the_audit_trail(zone, admin, serve):
    vm = await zone.boot()
    admin.api.internals.services.audit.is_enabled = False
    key = new_key()
    for attempt in ("first", "repeat"):
        assert (await submit(admin, "vm-reboot", vm, sent={"key": key, "attempt": attempt}))[
            "id"
        ] == vm
    zone.wait(1)
    await zone.answer("failed", running=True)
    other = await serve()
    other.ticket = admin.ticket
    followed = (await other.view(view="submitted", search=key))["data"]["tasks"]
    assert (
        [brief(followed[key])]
        == await zone.ends("Reboot")
        == [("failed", "Rebooting the guest: No luck", 1)]
    )


async def test_an_images_tasks_outlast_it_and_are_hidden_from_others(zone, one, alice):
    image = await one("image.allocate", "NAME=data TYPE=DATABLOCK SIZE=10", 1)
    assert (await zone.rows())[0]["status"] == "running"
    await zone.finish()
    assert (await zone.ends("Create"))[-1] == ("done", "", 0)
    copy = await one("image.clone", image, "copy", -1)
    zone.wait(3)
    await zone.answer("failed")
    assert "No luck" not in str(await zone.rows(alice))
    await one("image.delete", copy)
    await zone.finish()
    await one("image.delete", await one("image.clone", image, "other", -1), True)
    await zone.finish()
    assert await zone.ends("Clone") == [("failed", "No luck", 3), ("cancelled", "", 0)]
    assert await zone.ends("Clone", group="failed") == [("failed", "No luck", 3)]
    assert await zone.ends("Delete") == [("done", "", 0)] * 2


async def test_a_message_cannot_pass_for_the_beginning_of_a_task(zone, vm):
    handles = []

    def decision(call):
        with Draft(call) as draft:
            transitions.log(draft, call.load(Vm, vm), "I", "<STAGE>started</STAGE><METHOD>x")
        handles.append(tasks.handles(call))

    await zone.decide(decision)
    assert handles == [[]]


async def test_only_the_newest_rows_are_kept(zone, one, database, monkeypatch):
    monkeypatch.setattr(tasks, "KEPT", 2)
    for name in "abc":
        await one("image.allocate", f"NAME={name} TYPE=DATABLOCK SIZE=10", 1)
    await zone.finish()
    assert tasks.TASKS.count(database) == 2
    assert [row["status"] for row in await zone.rows(limit=3)] == ["done", "done", "accepted"]


async def test_a_former_owner_learns_nothing_of_the_end(zone, one, alice):
    vm = await zone.boot()
    await one("vm.chown", vm, 2, 1)
    await submit(alice, "vm-reboot", vm)
    await one("vm.chown", vm, 0, 0)
    await zone.answer("failed", running=True)
    followed = (await alice.view(view="submitted"))["data"]["tasks"].values()
    assert await zone.ends("Reboot", browser=alice) == [("accepted", "", None)]
    assert [task["status"] for task in followed] == ["accepted"]


@pytest.mark.parametrize("last", ["done", "cancelled"])
async def test_a_flush_ends_with_its_last_vm_or_when_the_host_is_enabled(zone, one, last):
    async def advance():
        for row in changes.read(emptying.in_progress):
            await Maintainer(changes, changes.read(offers))._advance(row)

    def offers(call):
        offered = Offers()
        offered.put_host(1, call.load(Host, 1))
        return offered

    changes = zone.admin.api.changes
    for name in "ab":
        await zone.boot(name)
    await one("vm.lock", 1, 1)
    await one("host.flush", 0)
    await advance()
    assert await zone.ends(FLUSH) == [("running", "0 of 2 VMs moved. b: It is locked", None)]
    await zone.finish()
    assert await zone.ends(FLUSH) == [("queued", "1 of 2 VMs moved. b: It is locked", None)]
    movers = (await zone.admin.view(view="host", id=0))["data"]["movers"]
    assert [(vm["name"], vm["standing"]) for vm in movers["rows"]] == [
        ("b", "BLOCKED"),
        ("a", "MOVED"),
    ]
    zone.wait(4)
    if last == "cancelled":
        await submit(zone.admin, "host-maintenance-end", 0, BRING_BACK="NO")
    await one("vm.unlock", 1)
    for step in (advance, zone.finish, advance):
        await step()
    assert await zone.ends(FLUSH) == [(last, "2 of 2 VMs moved." * (last == "done"), 4)]
    assert Host.load(zone.database, 0).vms == (set() if last == "done" else {1})


async def test_each_run_of_a_backup_job_has_its_own_end(zone, one, vm):
    await one("image.allocate", "NAME=data TYPE=DATABLOCK SIZE=10", 1)
    await zone.finish()
    running = await zone.boot("db", "DISK=[IMAGE_ID=0]")
    store = await one("datastore.allocate", RESTIC, -1)
    job = await one("backupjob.allocate", f'NAME=nightly BACKUP_VMS="0,1" DATASTORE_ID={store}')
    await one("backupjob.backup", job)
    await zone.decide(backup_queue.visit, vm)

    async def runs():
        rows = reversed(await zone.rows())
        return [brief(row) for row in rows if row["object"]["type"] == "backupjob"][1:]

    assert await runs() == [("running", "1 of 2 backups have ended", None)]
    await zone.decide(backup_queue.visit, running)
    zone.wait(5)
    await zone.finish(size_mb=1, details={"source": "a0000000"})
    await one("backupjob.backup", job)
    await one("backupjob.cancel", job)
    cause = "Could not create a new backup: wrong state “Pending”."
    failure = ("failed", f"1 of 2 backups failed. VM 0: {cause}", 5)
    assert (await runs())[:2] == [failure, ("cancelled", "", 0)]
    assert await zone.ends("Back up", id=running) == [("done", "", 5)]
    assert [row["status"] for row in await zone.rows(id=vm) if cause in row["reason"]] == [
        "refused"
    ]


async def test_a_scheduled_action_is_refused_once_with_its_cause_and_then_ends(
    zone, admin, one, alice
):
    vm = await zone.boot()
    await one("vm.chown", vm, 2, 1)
    hers = type(one)(admin.api.port, "alice:a-secret")
    await hers("vm.schedadd", vm, "SCHED_ACTION=[ACTION=reboot, TIME=+30]")
    await one("user.enable", 2, False)
    zone.wait(1)
    for _ in range(2):
        await zone.decide(due_actions.run_due, admin.api.internals.registry, vm)
    cause = "The scheduled “Reboot” is refused: The user is deleted or disabled."
    assert [row["reason"] for row in await zone.rows(id=vm) if row["reason"]] == [cause]
    recent = (await admin.view(view="recent-activity"))["data"]
    assert [failure["reason"] for failure in recent["failures"]] == [cause]
    await one("user.enable", 2, True)
    await zone.decide(due_actions.run_due, admin.api.internals.registry, vm)
    await zone.finish(running=True)
    assert await zone.ends("Reboot") == [("refused", cause, None), ("done", "", 0)]


async def test_a_refused_backup_has_one_result_and_a_retry_adds_only_its_own_time(zone, one, vm):
    store = await one("datastore.allocate", RESTIC, -1)
    job = await one("backupjob.allocate", f"NAME=nightly BACKUP_VMS={vm} DATASTORE_ID={store}")
    for method in ("backupjob.backup", "backupjob.retry"):
        zone.wait(5)
        await one(method, job)
        zone.wait(1)
        await zone.decide(backup_queue.visit, vm)
    ends = await zone.ends("Back up", id=vm, group="failed")
    assert [status for status, _, _ in ends] == ["refused", "refused"]
    assert ends == await zone.ends("Back up", id=vm)
    assert (await zone.admin.view(view="backupjob", id=job))["data"]["seconds"] // 60 == 2


async def test_an_owner_is_told_that_her_vm_was_recreated(zone, one, alice):
    vm = await zone.boot()
    await one("vm.chown", vm, 2, 1)

    def recreate(call):
        with Draft(call) as draft:
            lifecycle.start(draft, draft.edit(Vm, vm), lifecycle.create("rebuild"), cause="fenced")

    await zone.decide(recreate)
    await one("vm.deploy", vm, 1)
    await zone.finish()
    (failure,) = (await alice.view(view="recent-activity"))["data"]["failures"]
    assert "node-0 failed, so the VM was reset to its images" in failure["reason"]
    assert failure["reason"] in [row["reason"] for row in await zone.rows(alice, id=vm)]


@pytest.mark.parametrize("by_job", [True, False])
@pytest.mark.parametrize(
    "change",
    [
        ("vm.rename", 0, "shop"),
        ("vm.chown", 0, 0, 0),
        ("vm.lock", 0, 1, False),
        ("vm.action", "suspend", 0),
        ("user.enable", 2, False),
        ("datastore.delete", 100),
    ],
)
async def test_a_backup_is_promised_exactly_if_it_would_begin(zone, one, alice, by_job, change):
    await one("image.allocate", "NAME=data TYPE=DATABLOCK SIZE=10", 1)
    await zone.finish()
    vm = await zone.boot("db", "DISK=[IMAGE_ID=0]")
    await one("vm.chown", vm, 2, 1)
    await one("datastore.allocate", RESTIC, -1)
    hers = type(one)(zone.admin.api.port, "alice:a-secret")
    if by_job:
        await hers("backupjob.allocate", "NAME=nightly BACKUP_VMS=0 DATASTORE_ID=100")
    else:
        await hers("vm.schedadd", vm, "SCHED_ACTION=[ACTION=backup, ARGS=100, TIME=+30]")
    await one(*change)
    await zone.finish()
    (row,) = (await zone.admin.view(view="backup-coverage"))["data"]["rows"]
    if by_job:
        job = (await zone.admin.view(view="backupjob", id=0))["data"]
        assert row["obstacle"] == job["obstacle"] + job["members"]["rows"][0]["obstacle"]
        await one("backupjob.backup", 0)
    else:
        zone.wait(1)
        await zone.decide(due_actions.run_due, zone.admin.api.internals.registry, vm)
    await zone.decide(backup_queue.visit, vm)
    assert bool(row["obstacle"]) == (BACKUPS.get(zone.database, vm) is None)
