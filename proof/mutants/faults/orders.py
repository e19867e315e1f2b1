"""Orders on the leader: they are rows, silence is not failure, and a VM has one location."""

from proof.mutants.faults import CONTROLLER, ENGINE, MONITORING, OPERATIONS, SENDER
from proof.mutants.mutant import Edit, Mutant

MUTANTS = (
    Mutant(
        "open-orders-not-taken-over",
        "A new leader continues the orders that are open.",
        (Edit(CONTROLLER, '(orders.TABLE, "name"), ', ""),),
        runs="resume/leader-killed",
    ),
    Mutant(
        "pending-vms-not-taken-over",
        "A new leader places the VMs that are pending.",
        (Edit(CONTROLLER, "self._scheduler.follow(*row)", "pass"),),
        runs="create/leader-killed",
    ),
    Mutant(
        "result-of-a-replaced-order-counts",
        "The result of an order that was replaced changes nothing.",
        (
            Edit(ENGINE, ' if candidate.order["id"] == sent.order["id"]', ""),
            Edit(SENDER, 'self._tasks.cancel(("order", name))\n            self.', "self."),
            Edit(SENDER, 'start(("order", name)', 'start(("order", row.order["id"])'),
        ),
        runs="recover-delete",
    ),
    Mutant(
        "finished-order-stays-open",
        "An order is closed in the entry that records its result.",
        (Edit("oned.resources.vms.lifecycle.store", "draft.delete(orders.ROWS, name)", "pass"),),
        runs="create",
    ),
    Mutant(
        "sequence-from-the-clock",
        "Each order of a VM has a higher sequence number than the last.",
        (Edit("oned.model.calls.ordering", "sequence=sequence,", "sequence=draft.call.now,"),),
        runs="recover-recreate",
    ),
    Mutant(
        "silence-is-failure",
        "A host that does not answer has not failed: it is asked again.",
        (
            Edit(
                SENDER,
                "progress.output = str(error)\n                progress.is_unreachable = True",
                'return Result(outcome="failed", message=str(error))',
            ),
        ),
        runs="image-clone/agent-killed",
    ),
    Mutant(
        "broken-connection-is-kept",
        "An order is sent again over a new connection.",
        (
            Edit(
                "oned.controller.links",
                "            self._drop(target, link)\n            raise",
                "            await asyncio.sleep(1)\n            raise",
            ),
        ),
        runs="image-clone/agent-killed",
    ),
    Mutant(
        "silent-host-means-powered-off",
        "A VM on a silent host may still run.",
        (Edit(MONITORING, "State.UNKNOWN.value", "State.POWEROFF.value"),),
        runs="host-unreachable",
    ),
    Mutant(
        "vm-of-a-silent-host-is-placed-again",
        "A VM leaves its host only when the host has confirmed that.",
        (Edit(MONITORING, "State.UNKNOWN.value", "State.PENDING.value"),),
        runs="host-unreachable",
    ),
    Mutant(
        "recreate-does-not-wait-for-the-host",
        "A VM is recreated only when nothing of it is left on its host.",
        (Edit(f"{OPERATIONS}.recreate", "return self.tear_down(run)", "return COMMIT"),),
        runs="recover-recreate",
    ),
    Mutant(
        "recover-does-not-cancel",
        "Recover first cancels the open order at its host.",
        (Edit(ENGINE, "operation.recover(run, success=success)", "Outcome.ABORT"),),
        runs="recover-failure",
    ),
    Mutant(
        "failed-boot-although-it-runs",
        "A VM whose domain runs has booted, whatever recover was told.",
        (Edit("oned.resources.vms.steps.power", 'result.get("running") or ', ""),),
        runs="recover-failure",
    ),
    Mutant(
        "failed-resume-deletes-the-vm",
        "An operation that fails leaves the disks as they are.",
        (
            Edit(
                f"{OPERATIONS}.resume",
                "        return run.began_in",
                "        run.unplace(run.placements[0].role)\n        return State.PENDING",
            ),
        ),
        runs="resume/journal-lost",
    ),
    Mutant(
        "terminate-hard-only-powers-off",
        "A VM reaches the state that the last accepted call asked for.",
        (
            Edit(
                f"{OPERATIONS}.terminate", "if not power.has_stopped(run, result):", "if self.hard:"
            ),
        ),
        runs="terminate-hard",
    ),
    Mutant(
        "report-changes-a-vm",
        "A report may be older than the last order, so it only leads to an inspection.",
        (
            Edit(
                MONITORING,
                "            _inspect(draft, vm)\n",
                '            with engine.transition(store.load(draft, draft.update(vm)), ""):\n'
                "                vm.state, vm.lcm_state = State.POWEROFF.value\n",
            ),
        ),
        runs="late-report",
    ),
    Mutant(
        "report-cancels-an-open-order",
        "While an order is open, a report does not change its VM.",
        (
            Edit(MONITORING, "WATCHED = (", "WATCHED = (State.SHUTDOWN, "),
            Edit(MONITORING, "if current.awaited:", "if False:"),
            Edit(MONITORING, "elif current.state in _NOT_BOOTED:", "else:"),
        ),
        runs="terminate/leader-killed",
    ),
    Mutant(
        "report-during-an-order-is-forgotten",
        "A guest that stops while an order is open is noticed after it.",
        (Edit(SENDER, "            self._closed(former)\n", ""),),
        runs="late-result",
    ),
)
