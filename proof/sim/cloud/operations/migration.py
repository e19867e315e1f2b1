"""Live and cold migration, to the other host or the other system datastore."""

from proof.sim.cloud.declarations import LOCAL, Case, Verb
from proof.sim.cloud.tables import SYSTEM_DATASTORES, Tables, Vm

_RUNNING, _ANY = ("RUNNING",), ("RUNNING", "POWEROFF", "SUSPENDED")
END_FAULTS = ("source-lost", "target-lost", "target-fenced", "link-cut")
ALL_FAULTS = (*END_FAULTS, "libvirt-restarts", "guest-crashes")


def move(
    states: tuple[str, ...],
    *,
    live: bool = False,
    mode: int = 0,
    stays: bool = False,
    takes_disks: bool = False,
) -> Verb:
    """A VM changes its datastore if it ``stays`` on its host, or ``takes_disks`` to the other."""

    def arguments(tables: Tables, vm: Vm) -> tuple[object, ...]:
        hosts = (
            oid for oid, it in tables.hosts.items() if (it.findtext("NAME") == vm.host) == stays
        )
        other = next(oid for oid in SYSTEM_DATASTORES if oid != vm.datastore)
        return next(hosts, 0), live, True, other if stays or takes_disks else -1, mode

    def has_moved(old: Vm, new: Vm) -> bool:
        has_datastore = new.datastore != old.datastore or not (stays or takes_disks)
        return has_datastore and (stays or new.host != old.host)

    return Verb(
        states,
        method="one.vm.migrate",
        arguments=arguments,
        boots=bool(mode),
        effect=has_moved,
        needs_healthy_hosts=True,
        needs_admin=True,
    )


VERBS = {
    "live-migrate": move(_RUNNING, live=True),
    "live-migrate-disks": move(_RUNNING, live=True, stays=True),
    "migrate": move(_ANY),
    "migrate-disks": move(_ANY, stays=True),
    "migrate-poweroff": move(_RUNNING, mode=1),
    "resched": Verb(needs_admin=True),
    "unresched": Verb(needs_admin=True),
}
CASES = {
    "live-migrate": Case("create", "live-migrate", ALL_FAULTS),
    "live-migrate-disks": Case("create", "live-migrate-disks", ("guest-crashes",)),
    "live-migrate-disks-recalled": Case(
        "create", "live-migrate-disks @send 0.2s recover-failure @recall"
    ),
    "live-migrate-busy": Case("create busy-guests", "live-migrate @send 10s @send", END_FAULTS),
    "live-migrate-recalled": Case(
        "create", "live-migrate @send 0.2s recover-failure @recall", END_FAULTS
    ),
    "live-migrate-probed": Case(
        "create", "live-migrate @send 0.3s recover-success @probe", END_FAULTS
    ),
    "live-migrate-probed-early": Case(
        "create busy-guests", "live-migrate @send 0.3s recover-success @probe"
    ),
    "live-migrate-deleted": Case(
        "create", "live-migrate @send 0.3s recover-delete @release", END_FAULTS
    ),
    "migrate": Case("create", "migrate", END_FAULTS),
    "migrate-poweroff": Case("create-persistent", "migrate-poweroff @stop", END_FAULTS),
    "migrate-disks": Case("create suspend", "migrate-disks"),
    "migrate-interrupted": Case("create", "migrate @save 0.1s recover-failure @inspect"),
    "migrate-failed-copy": Case(
        "create poweroff-hard failing-copies", "migrate", storages=(LOCAL,)
    ),
    "migrate-failed-copy-running": Case(
        "create failing-copies", "migrate-poweroff @copy", storages=(LOCAL,)
    ),
    "migrate-failed-load": Case("create failing-arrivals", "migrate @load", END_FAULTS),
    "migrate-failed-boot": Case("create failing-arrivals", "migrate-poweroff @load", END_FAULTS),
    "migrate-load-interrupted": Case("create", "migrate @load 0.1s recover-failure", END_FAULTS),
    "migrate-disks-interrupted": Case("create", "migrate-disks @load 0.1s recover-failure @unload"),
    "resched": Case("create poweroff-hard", "resched 0.5s", storages=(LOCAL,)),
    "unresched": Case("create", "unresched", storages=(LOCAL,)),
}
