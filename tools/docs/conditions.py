"""Builds the page of the conditions, reasons and Events that the operator's source uses."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

from tools import commands

EXPLAINED = Path(__file__).with_name("reasons.yaml")
SOURCE = commands.ROOT / "operator" / "src" / "onezone_operator" / "reconcile"
_WORD = re.compile(r"[A-Z][a-z]+([A-Z][A-Za-z]*)*")

_HEAD = """\
# Conditions, events and what to do

`kubectl get onezones` shows under `STATUS` what you must do, or else what the operator does.
`kubectl onezone status ZONE` lists all of that under `To do` and `Next`, and `kubectl describe
onezone ZONE` shows all conditions and events. Look the reason up here; the message beside it
names the servers and objects.
[Fixtures](fixtures.md#reasons) have their own.

## Conditions

Three conditions say whether the zone is up, whether your spec is in force, and whether you must
act:
"""

_MAIN = ("Ready", "Reconciled", "Stalled")

_TABLE = "| condition | healthy zone | meaning |\n|---|---|---|"

_EVENTS = """
## Events

While the operator creates, scales, wakes or restarts a zone, `status.plannedChange` is true, and
events about its readiness and quorum are Normal. They are repeated as Warnings if another server
fails, a pod cannot start, the zone stalls, or it is not ready five minutes after the operator's
last step.

| reason | meaning |
|---|---|"""

_REASONS = """
## Reasons

Of conditions, of `status.plan.waitingFor`, and of tasks and backups. The reason of `Progressing`
can also be the operator's current step, such as `ReplacePod`.

| reason | meaning | what to do |
|---|---|---|"""


def _used() -> set[str]:
    """Every constant in the source that has the form of a reason."""
    paths = SOURCE.rglob("*.py")
    return {word for path in paths for word in _words_of(ast.parse(path.read_text()))}


def _words_of(tree: ast.Module) -> Iterator[str]:
    exported = {
        id(constant)
        for each in tree.body
        if isinstance(each, ast.Assign) and ast.unparse(each.targets[0]) == "__all__"
        for constant in ast.walk(each.value)
    }
    for each in ast.walk(tree):
        if isinstance(each, ast.Constant) and id(each) not in exported:
            if isinstance(each.value, str) and _WORD.fullmatch(each.value):
                yield each.value


def _explained() -> dict[str, Any]:
    """Read reasons.yaml, and exit if it does not match the source."""
    told: dict[str, Any] = yaml.safe_load(EXPLAINED.read_text())
    known = {word for section in told.values() for word in section}
    used = _used()
    if used != known:
        commands.fail(
            f"{EXPLAINED.relative_to(commands.ROOT)} lacks {sorted(used - known)}, and has"
            f" {sorted(known - used)}, which the operator does not say",
            next_command="edit it, then make docs",
        )
    return told


def build_conditions() -> str:
    told = _explained()
    rows = {k: f"| `{k}` | {v['healthy']} | {v['means']} |" for k, v in told["conditions"].items()}
    parts = [_HEAD, _TABLE, *(rows.pop(kind) for kind in _MAIN)]
    parts += ["\nThe others give the details:\n", _TABLE, *rows.values()]
    parts.append(_REASONS)
    parts += [f"| `{k}` | {v['means']} | {v['do']} |" for k, v in told["reasons"].items()]
    parts.append(_EVENTS)
    parts += [f"| `{name}` | {means} |" for name, means in told["events"].items()]
    return "\n".join(parts) + "\n"
