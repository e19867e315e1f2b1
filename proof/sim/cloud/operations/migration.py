"""Live and cold migration, to the other host or the other system datastore."""

from proof.sim.cloud.declarations import LOCAL, Case, Verb
from proof.sim.cloud.tables import SYSTEM_DATASTORES, Tables, Vm

_RUNNING, _ANY = ("RUNNING",), ("RUNNING", "POWEROFF", "SUSPENDED")
_ENDS = ("source-lost", "target-lost", "target-fenced", "link-cut")
_ALL = (*_ENDS, "libvirt-restarts", "guest-crashes")


def _move(
    states: tuple[str, ...], *, live: bool = False, mode: int = 0, stays: bool = False
) -> Verb:
    """A VM that ``stays`` on its host changes its datastore."""

    def arguments(tables: Tables, vm: Vm) -> tuple[object, ...]:
        hosts = (
            oid for oid, it in tables.hosts.items() if (it.findtext("NAME") == vm.host) == stays
        )
        other = next(oid for oid in SYSTEM_DATASTORES if oid != vm.datastore)
        return next(hosts, 0), live, True, other if stays else -1, mode

    return Verb(
        states,
        method="one.vm.migrate",
        arguments=arguments,
        boots=bool(mode),
        effect=lambda old, new: new.datastore != old.datastore if stays else new.host != old.host,
        needs_healthy_hosts=True,
        needs_admin=True,
    )


VERBS = {
    "live-migrate": _move(_RUNNING, live=True),
    "live-migrate-disks": _move(_RUNNING, live=True, stays=True),
    "migrate": _move(_ANY),
    "migrate-disks": _move(_ANY, stays=True),
    "migrate-poweroff": _move(_RUNNING, mode=1),
    "resched": Verb(needs_admin=True),
    "unresched": Verb(needs_admin=True),
}
CASES = {
    "live-migrate": Case("create", "live-migrate", _ALL),
    "live-migrate-disks": Case("create", "live-migrate-disks", ("guest-crashes",)),
    "live-migrate-disks-recalled": Case(
        "create", "live-migrate-disks @send 0.2s recover-failure @recall"
    ),
    "live-migrate-busy": Case("create busy-guests", "live-migrate @send 10s @send", _ENDS),
    "live-migrate-recalled": Case(
        "create", "live-migrate @send 0.2s recover-failure @recall", _ENDS
    ),
    "live-migrate-probed": Case("create", "live-migrate @send 0.3s recover-success @probe", _ENDS),
    "live-migrate-probed-early": Case(
        "create busy-guests", "live-migrate @send 0.3s recover-success @probe"
    ),
    "live-migrate-deleted": Case(
        "create", "live-migrate @send 0.3s recover-delete @release", _ENDS
    ),
    "migrate": Case("create", "migrate", _ENDS),
    "migrate-poweroff": Case("create-persistent", "migrate-poweroff @stop", _ENDS),
    "migrate-disks": Case("create suspend", "migrate-disks"),
    "migrate-interrupted": Case("create", "migrate @save 0.1s recover-failure @inspect"),
    "migrate-failed-copy": Case(
        "create poweroff-hard failing-copies", "migrate", storages=(LOCAL,)
    ),
    "migrate-failed-copy-running": Case(
        "create failing-copies", "migrate-poweroff @copy", storages=(LOCAL,)
    ),
    "migrate-failed-load": Case("create failing-arrivals", "migrate @load", _ENDS),
    "migrate-failed-boot": Case("create failing-arrivals", "migrate-poweroff @load", _ENDS),
    "migrate-load-interrupted": Case("create", "migrate @load 0.1s recover-failure", _ENDS),
    "migrate-disks-interrupted": Case("create", "migrate-disks @load 0.1s recover-failure @unload"),
    "resched": Case("create poweroff-hard", "resched 0.5s", storages=(LOCAL,)),
    "unresched": Case("create", "unresched", storages=(LOCAL,)),
}
