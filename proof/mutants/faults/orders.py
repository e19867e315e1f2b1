"""Orders on the leader: they are rows, silence is not failure, and a VM has one location."""

from __future__ import annotations

from proof.mutants.faults import CONTROLLER, LIFE_CYCLE, MONITORING, SENDER, TRANSITIONS
from proof.mutants.mutant import CLOUD, Edit, Mutant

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
            Edit("oned.resources.results", ' or row.order["id"] != sent.order["id"]', ""),
            Edit(SENDER, '            self._tasks.cancel(("order", name))\n', ""),
            Edit(SENDER, 'start(("order", name)', 'start(("order", row.order["id"])'),
        ),
        runs=CLOUD,
    ),
    Mutant(
        "finished-order-stays-open",
        "An order is closed in the entry that records its result.",
        (
            Edit(
                "oned.resources.results",
                "        draft.add(orders.delete(row.kind, row.oid))\n",
                "",
            ),
        ),
        runs=CLOUD,
    ),
    Mutant(
        "sequence-from-the-clock",
        "Each order of a VM has a higher sequence number than the last.",
        (Edit("oned.model.calls.draft", "sequence=sequence,", "sequence=self.call.now,"),),
        runs=CLOUD,
    ),
    Mutant(
        "silence-is-failure",
        "A host that does not answer has not failed: it is asked again.",
        (
            Edit(
                SENDER,
                "progress.output, progress.is_unreachable = str(error), True",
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
        (Edit(LIFE_CYCLE, "_E.HOST_LOST, _T(_S.UNKNOWN)", "_E.HOST_LOST, _T(_S.POWEROFF)"),),
        runs="host-unreachable",
    ),
    Mutant(
        "vm-of-a-silent-host-is-placed-again",
        "A VM leaves its host only when the host has confirmed that.",
        (Edit(LIFE_CYCLE, "_E.HOST_LOST, _T(_S.UNKNOWN)", "_E.HOST_LOST, _T(_S.PENDING)"),),
        runs="host-unreachable",
    ),
    Mutant(
        "recreate-does-not-wait-for-the-host",
        "A VM is recreated only when nothing of it is left on its host.",
        (
            Edit(
                LIFE_CYCLE,
                '_T(_S.CLEANUP_RESUBMIT, "cleanup", reason=14)',
                "_T(_S.PENDING, reason=14)",
            ),
        ),
        runs=CLOUD,
        rule="no VM runs twice",
    ),
    Mutant(
        "recover-does-not-cancel",
        "Recover first cancels the open order at its host.",
        (
            Edit(
                TRANSITIONS,
                "    step = TRANSITIONS[before, event]\n",
                "    step = TRANSITIONS[before, event]\n"
                "    if event is Event.RECOVER_FAILURE:\n"
                "        step = TRANSITIONS[before, Event.FAILED]\n"
                '        draft.add(orders.delete("VM", vm.oid))\n',
            ),
        ),
        runs="recover-failure",
    ),
    Mutant(
        "failed-boot-although-it-runs",
        "A VM whose domain runs has booted, whatever recover was told.",
        (Edit(LIFE_CYCLE, "if running and state in _STARTING:", "if False:"),),
        runs="recover-failure",
    ),
    Mutant(
        "failed-resume-deletes-the-vm",
        "An operation that fails leaves the disks as they are.",
        (
            Edit(
                LIFE_CYCLE,
                "(_S.BOOT_POWEROFF, _E.FAILED, _T(_S.POWEROFF, None,",
                '(_S.BOOT_POWEROFF, _E.FAILED, _T(_S.CLEANUP_DELETE, "cleanup",',
            ),
        ),
        runs="resume/journal-lost",
    ),
    Mutant(
        "terminate-hard-only-powers-off",
        "A VM reaches the state that the last accepted call asked for.",
        (Edit(LIFE_CYCLE, '_T(_S.SHUTDOWN, "destroy"', '_T(_S.SHUTDOWN_POWEROFF, "destroy"'),),
        runs="terminate-hard",
    ),
    Mutant(
        "report-changes-a-vm",
        "A report may be older than the last order, so it only leads to an inspection.",
        (
            Edit(
                MONITORING,
                "    return Event.REPORT_DIFFERS if",
                "    if state is State.RUNNING and not running:\n"
                "        return Event.FOUND_OFF\n"
                "    return Event.REPORT_DIFFERS if",
            ),
        ),
        runs="late-report",
    ),
    Mutant(
        "report-cancels-an-open-order",
        "While an order is open, a report does not change its VM.",
        (
            Edit(LIFE_CYCLE, "WATCHED = (*_UP,", "WATCHED = (*_UP, *_STOPPING,"),
            Edit(MONITORING, "if event is Event.REPORT_DIFFERS and orders", "if False and orders"),
        ),
        runs=CLOUD,
    ),
    Mutant(
        "report-during-an-order-is-forgotten",
        "A guest that stops while an order is open is noticed after it.",
        (Edit(SENDER, "            self._closed(former.target)\n", ""),),
        runs="late-result",
    ),
)
