"""Commands in guests, scheduled actions and tunnels."""

from proof.mutants.mutant import Edit, Mutant

_COMMANDS = "oned.agent.actions.guest_commands"
_RUNNING = "oned.resources.vms.methods.due_actions"

MUTANTS = (
    Mutant(
        "command-started-twice",
        "A command that may have started is not started again.",
        (Edit(_COMMANDS, "machines.require_not_issued(attempt)", "pass"),),
        runs="exec/agent-killed",
    ),
    Mutant(
        "command-result-not-kept",
        "The next leader gets a result that the guest agent has already given.",
        (Edit(_COMMANDS, "return kept", "pass"),),
        runs="exec/leader-killed",
    ),
    Mutant(
        "scheduled-action-not-marked",
        "The entry that starts a scheduled action marks it as done.",
        (Edit(_RUNNING, "draft.commit(*started)", "call.change(*started)"),),
        runs="schedule-reboot",
    ),
    Mutant(
        "overdue-action-forgotten",
        "A new leader runs the actions that its predecessor did not.",
        (
            Edit(
                "oned.controller.scheduled_actions",
                "self._plan(int(oid or 0), int(time or 0))",
                "pass",
            ),
        ),
        runs="schedule-reboot/leader-killed",
    ),
    Mutant(
        "scheduled-action-runs-as-oneadmin",
        "A scheduled action has only the rights of its user.",
        (Edit(_RUNNING, "callers.caller(call, uid, action.egid)", "call.caller"),),
        runs="tests/oned/resources/vms/test_schedules.py::test_rights_are_checked_when_it_runs_and_a_refusal_is_an_error",
    ),
    Mutant(
        "tunnel-without-a-lease",
        "A tunnel leads only to an address that its VM has leased.",
        (
            Edit(
                "oned.resources.vms.guest.tunnels", "if not _is_leased(call, vm, nic):", "if False:"
            ),
        ),
        runs="tests/oned/api/test_tunnels.py::test_a_tunnel_ends_with_its_rights_or_lease",
    ),
)
