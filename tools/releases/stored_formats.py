"""Records what the newest zone level stores.

tests/releases/levels has one file for each recorded level. A line is a group, a colon, and its
names. The file of a released level is never rewritten.
"""

from collections.abc import Iterable, Iterator
from dataclasses import fields

from lab import history
from oned.agent.actions import declared as host_actions
from oned.conversion import gate
from oned.model.tables.levels import FIRST, LATEST
from oned.model.vm_states import State
from oned.resources.catalogue import DATA_MIGRATIONS, MODELS
from oned.resources.datastores import model as datastores
from oned.resources.images import model as images
from oned.resources.markets import model as markets
from oned.resources.vms import lifecycle
from oned.resources.vms.methods import actions
from oned.resources.vms.model import HistoryRecord
from oned.storage import tables
from onezone_operator.reconcile.servers.upgrade import ZONE_LEVELS
from tools import commands

RECORDS = commands.ROOT / "tests" / "releases" / "levels"

Formats = dict[str, list[str]]


def present() -> Formats:
    """Return the formats of this checkout, by group."""
    return {group: sorted(names) for group, names in _groups()}


def _groups() -> Iterator[tuple[str, Iterable[str]]]:
    for table, columns in tables.REPLICATED.items():
        yield f"table {table}", (f"level={tables.LEVELS.get(table, FIRST)}", *columns)
    for model in MODELS:
        yield f"elements of {model.KIND.root}", model.KIND.tags
    yield "elements of HISTORY", (each.name.upper() for each in fields(HistoryRecord))
    yield "VM states", (f"{each.name}={each.value[0]}/{each.value[1]}" for each in State)
    for group, numbers in (
        ("image states", images.State),
        ("image types", images.Type),
        ("app states", markets.AppState),
        ("app types", markets.AppType),
        ("datastore types", datastores.Type),
    ):
        yield group, (f"{each.name}={each.value}" for each in numbers)
    yield "VM actions", actions.names()
    for name, kind in lifecycle.KINDS.items():
        yield f"operation {name}", (f"level={kind.KIND.level}", *kind.STEPS)
        yield f"arguments of {name}", kind.__struct_fields__
    yield "orders", host_actions()
    yield "data migrations", sorted((*gate.MIGRATIONS, *DATA_MIGRATIONS))


def recorded(level: int) -> Formats:
    """Return the recorded formats of a level; none if it has no file yet."""
    path = RECORDS / f"{level}.txt"
    lines = [line.split(":") for line in path.read_text().splitlines()] if path.exists() else []
    return {group: names.split() for group, names in lines}


def last_released() -> int:
    """Return the zone level of the newest release, which may be this checkout's own."""
    major, minor = map(int, [*history.RELEASES][-1].split("."))
    return ZONE_LEVELS[major, minor]


def record() -> None:
    """Rewrite the file of the newest level, unless it is released."""
    if last_released() >= LATEST:
        commands.fail(f"level {LATEST} is released: add the next to oned.model.tables.levels.Level")
    lines = [" ".join((f"{group}:", *names)) for group, names in sorted(present().items())]
    (RECORDS / f"{LATEST}.txt").write_text("\n".join(lines) + "\n")
    commands.say(f"recorded level {LATEST}")


if __name__ == "__main__":
    record()
