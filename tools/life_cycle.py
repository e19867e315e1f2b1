"""The page of a VM's life cycle, from the table that the server follows."""

from __future__ import annotations

from collections.abc import Callable

from oned.model.vm_states import State
from oned.resources.vms.lifecycle import TRANSITIONS, Event

_HEAD = """\
# VM life cycle

Every state of a virtual machine, the events that change it, and the order that its host gets. An
action that is not listed for a state is refused. For the reasons, see
[How VMs survive a leader failure](../explanation/virtual-machines.md).

In RUNNING, `resume` is accepted only while ERROR says that the domain is paused or asleep.
The diagram leaves out `onevm recover` and the `--hard` variants.
"""


def _grouped(wanted: Callable[[Event], bool]) -> dict[tuple[State, State, str], list[str]]:
    """Events by state, next state and order."""
    found: dict[tuple[State, State, str], list[str]] = {}
    for state in State:
        for event in filter(wanted, Event):
            if step := TRANSITIONS.get((state, event)):
                found.setdefault((state, step.to, step.order or ""), []).append(event.value)
    return found


def build_life_cycle() -> str:
    """A diagram, the states, and all transitions."""
    usual = _grouped(lambda event: "-" not in event.value)
    lines = [_HEAD, "```mermaid", "stateDiagram-v2"]
    for (state, to, _), events in usual.items():
        if state is not to:
            lines.append(f"    {state.name} --> {to.name}: {', '.join(events)}")
    lines += ["```", "", "## States", ""]
    lines += ["| state | STATE | LCM_STATE | quotas, leases | RUNNING quotas | host capacity |"]
    lines += ["|---" * 6 + "|"]
    for state in State:
        holds = (state.exists, state.counts_as_running, state.is_on_host)
        cells = [state.name, *map(str, state.value), *["yes" if it else "" for it in holds]]
        lines.append(f"| {' | '.join(cells)} |")
    lines += ["", "## Transitions", "", "Without a persistent disk, `save` is `cleanup`.", ""]
    lines += ["| state | event | next state | order |", "|---" * 4 + "|"]
    for (state, to, order), events in _grouped(lambda _: True).items():
        lines.append(f"| {state.name} | {', '.join(events)} | {to.name} | {order} |")
    return "\n".join(lines) + "\n"
