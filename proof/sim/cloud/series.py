"""One seed of interacting features: a random series of operations on a few VMs, without faults.

Each step of ``series_steps`` declares its targets. Afterwards all other markers must be unchanged,
and no other NIC may allow more traffic.
"""

from collections.abc import Iterator, Sequence

from proof.sim.cloud.declarations import CEPH, STORAGES, THIN
from proof.sim.cloud.evidence import Findings
from proof.sim.cloud.markers import Markers, Place
from proof.sim.cloud.series_steps import STEPS, Firewalls, Steps
from proof.sim.cloud.trial import CloudTrial, run_cloud
from proof.sim.cloud.world import CloudWorld
from proof.sim.run import Result

LENGTH = 40
MARKER_RULE = "no marker changes outside its target"
FIREWALL_RULE = "no firewall widens"

_STORAGES = (*STORAGES, CEPH, THIN)


def simulate(
    seed: int, *, keep: Sequence[int] | None = None, notes: bool = False, verbose: bool = False
) -> Result:
    """Run one seed; the arguments are those of ``proof.sim.run.simulate``."""
    del keep

    def live(trial: CloudTrial) -> None:
        world, steps, markers = trial.world, Steps(trial), Markers(trial.world)
        chance = world.chance("series")
        steps.set_up()
        for _ in range(LENGTH):
            markers.renew()
            before, name = markers.read(), chance.choice(STEPS)
            targets = steps.perform(name)
            world.judge.require(_changed(name, before, markers.read(), targets))
            world.judge.require(_widened(name, world, steps.firewalls))

    return run_cloud(seed, live, _STORAGES[seed % len(_STORAGES)], notes=notes, verbose=verbose)


def _changed(
    step: str, before: dict[Place, int], after: dict[Place, int], targets: list[Place]
) -> Findings:
    for place, marker in before.items():
        if after.get(place) != marker and all(place[: len(it)] != it for it in targets):
            yield MARKER_RULE, f"{step} has changed {place}, and was aimed at {targets}"


def _widened(step: str, world: CloudWorld, expected: Firewalls) -> Findings:
    for vm, nic, groups, filters in _firewalls(world):
        allowed = expected[vm][nic]
        if not (groups <= allowed.groups and filters >= allowed.filters):
            found = f"groups {sorted(groups)} and filters {sorted(filters)}"
            yield FIREWALL_RULE, f"after {step}, NIC {nic} of VM {vm} has {found}, not {allowed}"


def _firewalls(world: CloudWorld) -> Iterator[tuple[int, int, set[str], set[str]]]:
    """For each NIC, what its host enforces; what its VM says if the guest is off."""
    for vm in world.judge.tables.live_vms:
        ruleset = world.hosts[vm.host].ruleset
        for nic in vm.nics:
            groups = set(filter(None, nic.get("SECURITY_GROUPS", "").split(",")))
            filters = {it for it in ("IP", "MAC") if nic.get(f"FILTER_{it}_SPOOFING") == "YES"}
            if vm.state == "RUNNING" and ruleset:
                port = ruleset["ports"][nic["TARGET"]]
                groups = set(port["groups"])
                filters = {it for it, has in (("IP", port["ips"]), ("MAC", port["macs"])) if has}
            yield vm.oid, int(nic["NIC_ID"]), groups, filters
