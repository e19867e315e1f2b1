"""Moves between a local and a shared system datastore. A plain VM begins on the shared one."""

from functools import partial

from proof.sim.cloud.declarations import MIXED, Case, Verb
from proof.sim.cloud.operations.migration import ALL_FAULTS, END_FAULTS, move
from proof.sim.cloud.tables import SYSTEM_DATASTORES, Tables, Vm


def _other_datastore(_tables: Tables, vm: Vm) -> tuple[object, ...]:
    other = next(oid for oid in SYSTEM_DATASTORES if oid != vm.datastore)
    return int(vm.xml.findtext("HISTORY_RECORDS/HISTORY/HID") == "0"), True, other


VERBS = {
    "live-move": move((), live=True, takes_disks=True),
    "move": move((), takes_disks=True),
    "move-poweroff": move((), mode=1, takes_disks=True),
    "deploy-moved": Verb((), "RUNNING", "one.vm.deploy", _other_datastore, needs_admin=True),
}
INSTEAD = {
    "live-migrate": "live-move",
    "migrate": "move",
    "migrate-poweroff": "move-poweroff",
    "deploy-elsewhere": "deploy-moved",
}
"""What random users choose half of the time, if the datastores are of both kinds."""

_case = partial(Case, storages=(MIXED,))
_SNAPSHOTS = "disk-snapshot-create snapshot-create"


def _cases(name: str, create: str) -> dict[str, Case]:
    cases = {
        "live": _case(f"{create}-with-all disk-snapshot-create", "live-move", ALL_FAULTS),
        "live-recalled": _case(create, "live-move @send 0.2s recover-failure @recall", END_FAULTS),
        "live-same-host": _case(create, "live-migrate-disks", ("guest-crashes",)),
        "cold": _case(f"{create}-with-all", "move", END_FAULTS),
        "cold-same-host": _case(f"{create} {_SNAPSHOTS}", "migrate-disks"),
        "poweroff": _case(create, "move-poweroff @stop", END_FAULTS),
        "off": _case(f"{create} {_SNAPSHOTS} poweroff-hard", "move", END_FAULTS),
        "suspended": _case(f"{create} suspend", "move", END_FAULTS),
        "failed-load": _case(f"{create} failing-arrivals", "move @load", END_FAULTS),
        "stopped": _case(f"{create}-with-all stop", "deploy-moved"),
        "stopped-failed-load": _case(f"{create} stop failing-arrivals", "deploy-moved @load"),
        "undeployed": _case(f"{create} undeploy-hard", "deploy-moved"),
    }
    return {f"move-{name}-{key}": case for key, case in cases.items()}


CASES = {
    **_cases("to-shared", "create-local"),
    **_cases("to-local", "create"),
    # On local storage, this VM has a thin clone and a link.
    "moved-live-migrate": _case("create-with-all move", "live-migrate", END_FAULTS),
    "moved-backup": _case("create backup move backup live-move", "backup"),
    "moved-undeploy": _case("create-with-all move", "undeploy-hard"),
    "moved-resume": _case("create-with-all move stop", "resume"),
    "moved-terminate": _case("create-with-all move undeploy-hard", "terminate"),
}
