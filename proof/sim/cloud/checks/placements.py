"""A VM's state, operation, orders and placements agree."""

from proof.sim.cloud.evidence import Evidence, Findings

_STABLE = ("RUNNING", "UNKNOWN", "POWEROFF", "SUSPENDED")


def after_entry(evidence: Evidence) -> Findings:
    tables = evidence.tables
    for vm in tables.vms.values():
        placements, kind = tables.placements[vm.oid], tables.step_of(vm).kind
        active = {it.host for it in placements if it.role != "retired"}
        busy = {host for name, (host, _) in tables.orders.items() if tables.vm_of(name) is vm}
        if anywhere := [it.role for it in placements if it.is_stored and not it.host]:
            busy = {host if vm in tables.vms_on(host) else "" for host in busy}  # any host will do
            active |= busy
        waits = vm.host and (kind or vm.state not in _STABLE) and not vm.has_failed
        if busy - {it.host for it in placements} or (waits and not busy & active):
            yield "a VM that waits has an order", f"{vm} has one for: {sorted(busy)}"
        if busy & active and not kind and not (tables.stored(vm) or anywhere):
            yield "an order has its operation", str(vm)
        homes = [(it.host, it.datastore) for it in placements if it.role == "home"]
        moving = sum(it.role in ("source", "target") for it in placements)
        expected = [(vm.host, vm.datastore)] if vm.host else []
        if (stored := tables.stored(vm)) and stored.role == "home":
            expected = [] if vm.state in (*_STABLE, "DONE") else [(stored.host, vm.datastore)]
        elif vm.state in ("STOPPED", "UNDEPLOYED"):
            yield "placements match the VM", f"{vm} has no stored placement"
        if homes != expected or moving > bool(kind):
            yield "placements match the VM", f"{vm} has {placements}"
    consoles = {
        (it.host, it.port, oid) for oid, each in tables.placements.items() for it in each if it.port
    }
    if len({(host, port) for host, port, _ in consoles}) < len(consoles):
        yield "console ports are unique", str(sorted(consoles))


def at_rest(evidence: Evidence) -> Findings:
    for vm in evidence.tables.vms.values():
        spare = [it for it in evidence.tables.placements[vm.oid] if it.role != "home"]
        if spare and not vm.has_failed:
            yield "no placement is left over", f"{vm} has {spare}"
