"""The rules that hold at every moment, although a restore has made the tables wrong."""

from collections.abc import Mapping
from itertools import combinations
from typing import override

from oned.agent.protocol import Order, Result, Token
from proof.sim.cloud import ceph, lvm
from proof.sim.cloud.domain import Domain
from proof.sim.cloud.evidence import Findings
from proof.sim.cloud.hypervisor import DATASTORES, Hypervisor
from proof.sim.cloud.judge import JOB, Judge
from proof.sim.cloud.restores.guests import Guests, macs_of
from proof.sim.cloud.storage import STORAGE_HOST
from proof.sim.cloud.tables import Tables, Vm
from proof.sim.world import World

LEASED_TWICE = "no address is leased twice"


def _leases(tables: Tables) -> set[tuple[str, str]]:
    return {(vm.name, nic["MAC"]) for vm in tables.live_vms for nic in vm.nics + vm.aliases}


class RestoreJudge(Judge):
    """Replaces the rules that compare hosts with the tables by rules about the hosts alone."""

    def __init__(self, world: World, hosts: Mapping[str, Hypervisor]) -> None:
        super().__init__(world, hosts)
        self.guests = Guests(hosts)
        self._ordered_for: dict[str, Vm] = {}
        self._last_seen: dict[str, Vm] = {}

    def restored(self) -> None:
        """Follow the tables of a new history."""
        self.tables = Tables(self._world.rules.ledger.reference)
        for consent in self.guests.consents:
            consent.is_tracked = False
        self._note_orders()

    @override
    def vm_of(self, order: Order) -> Vm | None:
        return self._ordered_for.get(order["id"])

    @override
    def vm_in(self, domain: Domain) -> Vm:
        return self._last_seen[self.guests.names[domain.uuid]]

    # --- what servers and agents say ---------------------------------------------------

    @override
    def committed(self, entry: bytes) -> None:
        before, self.tables = self.tables, Tables(self._world.rules.ledger.reference)
        for oid, vm in self.tables.vms.items():
            if str(before.vms.get(oid)) != str(vm):
                self._world.note(f"{vm.name} is {vm}")
        self._note_orders()
        for name, mac in sorted(_leases(self.tables) - _leases(before)):
            for other, host, domain in self.guests.running():
                if other != name and mac in macs_of(domain):
                    self._broken(LEASED_TWICE, f"{name} gets {mac} of {other} on {host.name}")
        for consent in list(self.guests.consents):
            asked = self.tables.vm_named(consent.vm)
            if consent.is_tracked and asked and not self.is_in_operation(asked):
                self.guests.use_up(consent)

    def is_in_operation(self, vm: Vm) -> bool:
        return self.tables.is_busy(vm) or bool(self.tables.step_of(vm).kind)

    def _note_orders(self) -> None:
        for key, (host, order) in self.tables.orders.items():
            if order["id"] not in self.orders:
                self.orders[order["id"]] = key.partition("@")[0], host, order
                if vm := self.tables.vm_of(key):
                    self._ordered_for[order["id"]] = self._last_seen[vm.name] = vm

    @override
    def sent(self, order: Order) -> None:
        super().sent(order)
        if vm := self.vm_of(order):
            self.guests.expect_disks(vm)

    @override
    def accepted(self, host: Hypervisor, token: Token) -> None:
        """Two histories from the same backup have no order that tokens would show."""

    @override
    def answered(self, host: Hypervisor, order: Order, result: Result) -> None:
        self._world.note(f"{host.name}: {order['work']['action']} {order['subject']}: {result}")

    # --- what happens on hosts ---------------------------------------------------------

    @override
    def acts(self, host: Hypervisor, verb: str, target: str) -> None:
        """Only the effects on guests and their data count."""

    @override
    def changed(self, path: str) -> None:
        if path == lvm.ROOT:
            self.require(iter(lvm.san_of(self._hosts[STORAGE_HOST].files).violations))
        if path.startswith((DATASTORES, ceph.ROOT, lvm.ROOT)):
            self.require((rule, text + _cause()) for rule, text in self.guests.lost_disks())

    @override
    def started(self, host: Hypervisor, domain: Domain) -> None:
        name = self.guests.names[domain.uuid] = self._ordered_for[JOB.get().order["id"]].name
        self.guests.booted.add(domain.name)
        self._world.note(f"{name} starts on {host.name}")

    @override
    def runs(self, host: Hypervisor, domain: Domain) -> None:
        for (name, _, first), (other, _, second) in combinations(self.guests.running(), 2):
            if name == other:
                self._broken("no VM runs twice", name)
            elif shared := macs_of(first) & macs_of(second):
                self._broken(LEASED_TWICE, f"{name} and {other} run with {min(shared)}")
        self.require(self.guests.write(domain))

    @override
    def stops(self, host: Hypervisor, domain: Domain) -> None:
        name = self.guests.names[domain.uuid]
        self._world.note(f"{name} stops on {host.name}")
        copies = sum(domain.uuid in peer.domains for peer in self._hosts.values())
        is_spare = not host.is_running(domain) and (copies > 1 or self.hosts_failed)
        if JOB.get(None) and not (is_spare or self.guests.may_stop(name)):
            self._broken("no guest is stopped unasked", f"{name} on {host.name}{_cause()}")

    # --- at rest -----------------------------------------------------------------------

    @override
    def has_forgotten_ceph_client(self) -> bool:
        return False

    @override
    def unfinished(self) -> Findings:
        """Yield what is still to happen. The orders of a locked or listed VM wait for a person."""
        for key, (host, order) in self.tables.orders.items():
            vm = self.tables.vm_of(key)
            if vm is None or not (vm.is_locked or self._is_listed(vm)):
                yield "every order finishes", f"{order['work']['action']} of {key} on {host}"
        for row in self.tables.hosts.values():
            if row.findtext("STATE") != "2":
                yield "a healthy host is monitored", row.findtext("TEMPLATE/ERROR", "")
        running = {name for name, _, _ in self.guests.running()}
        for vm in self.tables.live_vms:
            is_wrong = vm.state == "UNKNOWN" or (vm.state == "RUNNING" and vm.name not in running)
            if is_wrong and not vm.is_locked:
                yield "monitoring finds the true state", str(vm)

    def _is_listed(self, vm: Vm) -> bool:
        """Whether a VM has a difference, as one does that only a returning host has revealed."""
        stored = "SELECT 1 FROM system_attributes WHERE name = ?"
        return bool(
            self._world.rules.ledger.reference.rows(stored, (f"RESTORE_DIFFERENCE_{vm.oid}",))
        )

    @override
    def outcomes(self) -> Findings:
        return self.guests.lost_disks()


def _cause() -> str:
    job = JOB.get(None)
    return f", by {job.order['work']['action']} of {job.order['subject']}" if job else ""
