"""Builds the page of a VM's life cycle from the declarations of the operations."""

from collections.abc import Iterable, Iterator
from inspect import getdoc

from oned.model.tables.levels import FLOOR
from oned.model.vm_states import State
from oned.resources.vms.lifecycle import KINDS, Operation
from oned.resources.vms.lifecycle.declaration import Shown

_HEAD = """\
# VM life cycle

The operations on a virtual machine, and its states. Each step is one order to a host. Its result
chooses the next step, so some run only after a failure. For the reasons, see
[How VMs survive a leader failure](../explanation/virtual-machines.md).
"""


def build_life_cycle() -> str:
    lines = [_HEAD, "## Operations", ""]
    for _, operation in sorted(KINDS.items()):
        lines += _operation(operation)
    lines += ["## States", ""]
    lines += _table(
        ("state", "STATE", "LCM_STATE", "quotas, leases", "RUNNING quotas", "host capacity"),
        map(_holdings, State),
    )
    return "\n".join(lines)


def _operation(operation: type[Operation]) -> Iterator[str]:
    kind = operation.KIND
    yield from (f"### {kind.name}", "", (getdoc(operation) or "").partition("\n")[0], "")
    if kind.actions:
        yield f"- In `one.vm.action`: {', '.join(f'`{name}`' for name in kind.actions)}"
    yield f"- Begins in: {_names(kind.begins_in)}"
    if kind.ends_in:
        yield f"- Can lead to: {_names(kind.ends_in)}"
    if kind.replaces:
        yield f"- Interrupts: {', '.join(kind.replaces)}"
    if kind.level > FLOOR:
        yield f"- Zone level: {kind.level:d}"
    yield ""
    if operation.STEPS:
        yield from _table(
            ("step", "state", "failure state", "work"),
            (
                (
                    name,
                    _shown(it.state) or "unchanged",
                    _shown(it.fails_to),
                    it.summary.split("\n")[0],
                )
                for name, it in operation.STEPS.items()
            ),
        )


def _holdings(state: State) -> list[str]:
    holds = (state.exists, state.counts_as_running, state.is_on_host)
    return [state.name, *map(str, state.value), *["yes" if it else "" for it in holds]]


def _names(states: Iterable[State]) -> str:
    return ", ".join(state.name for state in states)


def _shown(shown: Shown) -> str:
    if isinstance(shown, State):
        return shown.name
    return ", ".join(f"{to.name} (from {began.name})" for began, to in (shown or {}).items())


def _table(head: tuple[str, ...], rows: Iterable[Iterable[str]]) -> list[str]:
    first, *others = (f"| {' | '.join(cells)} |" for cells in (head, *rows))
    return [first, "|---" * len(head) + "|", *others, ""]
