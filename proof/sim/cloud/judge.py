"""Applies the rules of VMs after each committed entry and each change on a host.

It reads the reference tables, the hosts' files and libvirt, and never a server or a journal.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Mapping
from contextvars import ContextVar
from dataclasses import dataclass
from typing import override

from oned import fsck
from oned.agent.protocol import Order, Result, Token
from proof.discovery import modules_of
from proof.sim.cloud import ceph, lvm
from proof.sim.cloud.catalogue import FAILURE_STATES
from proof.sim.cloud.checks import accounts, domains, firewall
from proof.sim.cloud.checks import lvm as lvm_checks
from proof.sim.cloud.domain import Domain
from proof.sim.cloud.evidence import Evidence, Findings
from proof.sim.cloud.hypervisor import DATASTORES, USED_MEMORY_KB, Hypervisor, Observer
from proof.sim.cloud.requests import REBOOTS, STARTS, Requests
from proof.sim.cloud.storage import FINAL_NAME, Storage
from proof.sim.cloud.tables import Tables, Vm, image_state
from proof.sim.world import World

STEPS_AFTER_CHECK = 3
"""The most between an agent's check of its token and the effect: a directory is moved aside, that
is synced, and another takes its name. A new leader that arrives then waits for the VM's lock."""

_SAMPLE = re.compile(rb"\b%d\b" % USED_MEMORY_KB)
_CHECKS = modules_of("proof.sim.cloud.checks")
_TAKE_VERDICTS = ("deploy", "terminate", "delete", "recreate")
"""The operations in which ``recover --success`` may skip work on files."""


@dataclass(slots=True)
class Job:
    """One agent's work on an order; ``stale_steps`` were taken after its token was replaced."""

    order: Order
    token: Token
    stale_steps: int = 0


JOB: ContextVar[Job] = ContextVar("job")


def _rank(token: Token) -> tuple[int, int]:
    return token["history"].count("."), token["term"]


def _is_stored(order: Order) -> bool:
    """A VM's stored copy may be deleted on the very host that is starting its guest."""
    return bool(order["work"].get("machine", {}).get("is_stored"))


FSCK_ENTRIES = 32
"""fsck runs after every this many entries, and at the end."""


class Judge(Observer):
    """The judge of one world's VMs.

    Attributes:
        requests: by the name of the VM.
        orders: all that were ever committed, by id: its object, its host, and itself.
        tokens: the highest that each host has confirmed.
        results: what each host has answered, by the id of the order.
        boundaries: each moment so far between two steps of an operation.
        hosts_failed: a host, its libvirt or its guest has failed, which may abort a migration.
    """

    only_rule = ""
    """Set in the process of a mutant that one certain rule must find."""

    def __init__(self, world: World, hosts: Mapping[str, Hypervisor]) -> None:
        self._world = world
        self._hosts = hosts
        self.tables = Tables(world.rules.ledger.reference)
        self.requests: dict[str, Requests] = defaultdict(Requests)
        self.storage = Storage(hosts, self.requests)
        self.orders: dict[str, tuple[str, str, Order]] = {}
        self.tokens: dict[str, Token] = {}
        self.results: dict[str, dict[str, Result]] = defaultdict(dict)
        self.boundaries: list[str] = []
        self.hosts_failed = False
        self.inconsistencies: list[fsck.Finding] = []
        self._failed_images: set[str] = set()
        self._unreported: set[str] = set()  # hosts and guests that the zone has lost sight of
        self._starts: Counter[int] = Counter()
        self._reboots: Counter[int] = Counter()

    def _broken(self, rule: str, text: str) -> None:
        if self.only_rule in ("", rule):
            self._world.rules.broken(rule, text)

    def require(self, findings: Findings) -> None:
        for rule, text in findings:
            self._broken(rule, text)

    def vm_of(self, order: Order) -> Vm | None:
        return self.tables.vm_of(self.orders[order["id"]][0])

    def vm_in(self, domain: Domain) -> Vm:
        return self.tables.vm_in(domain.name)

    @property
    def _evidence(self) -> Evidence:
        return Evidence(self.tables, self._hosts, self.requests, self.hosts_failed)

    def _check(self, moment: str) -> Findings:
        for module in _CHECKS:
            if check := getattr(module, moment, None):
                yield from check(self._evidence)

    def excuse(self, order: Order) -> None:
        """Its host has really failed, so it may end in its failure state."""
        if vm := self.vm_of(order):
            states = FAILURE_STATES.get(order["work"]["action"], ())
            if order["work"].get("verb") in ("adapt", "load") or order["work"].get("is_paused"):
                # The guest has not run on that host, so the VM must end as it began.
                is_resume = self.tables.step_of(vm).kind == "deploy-stopped"
                states = ("STOPPED",) if is_resume else ()
            self.requests[vm.name].excused.update(states)
            self.requests[vm.name].is_reboot_due = False
            self.requests[vm.name].may_abort = True
            if self.tables.step_of(vm).name == "replug":
                self.requests[vm.name].may_lack_devices = True
        else:
            self._failed_images.add(name := self.orders[order["id"]][0])
            for oid, image in self.tables.backups:
                if name == f"image-{image}":
                    self.requests[self.tables.vms[int(str(oid))].name].may_abort = True

    # --- what servers and agents say ---------------------------------------------------

    def committed(self, entry: bytes) -> None:
        if _SAMPLE.search(entry):
            self._broken("samples stay out of the log", "an entry has a host's used memory")
        before, self.tables = self.tables, Tables(self._world.rules.ledger.reference)
        self.boundaries.append("an entry is committed")
        for oid, vm in self.tables.vms.items():
            if oid not in before.vms or before.vms[oid].state != vm.state:
                self._world.note(str(vm))
            requests = self.requests[vm.name]
            if requests.count("recover-success") and before.step_of(vm).kind in _TAKE_VERDICTS:
                requests.has_skipped_work = True
        failed = (it for it in self.tables.hosts.values() if it.findtext("TEMPLATE/ERROR"))
        self._unreported.update(it.findtext("NAME", "") for it in failed)
        for key, (host, order) in self.tables.orders.items():
            name = key.partition("@")[0]
            if host not in self._hosts:
                self._broken("files are on hosts", f"{name} has an order for {host}")
            if self.orders.setdefault(order["id"], (name, host, order)) != (name, host, order):
                self._broken("each order has its own id", order["id"])
        self.require(self._check("after_entry"))
        self.require(self.storage.check(self.tables))
        if (self._world.rules.ledger.reference.index + self._world.seed) % FSCK_ENTRIES == 0:
            self.run_fsck()

    def run_fsck(self) -> None:
        """Note what it finds. That is judged last, so that a more precise rule comes first."""
        self.inconsistencies += fsck.check(self._world.rules.ledger.reference)

    def sent(self, order: Order) -> None:
        self.boundaries.append(f"{order['work']['action']} is sent")
        if order["id"] not in self.orders:
            self._broken("an order is committed before it is sent", order["id"])

    def accepted(self, host: Hypervisor, token: Token) -> None:
        if self._is_stale(host, token):
            self._broken("a host rejects lower tokens", f"{host.name} accepts {token}")
        self.tokens[host.name] = token

    def connects(self, server: str, token: Token) -> None:
        leader = self._world.rules.ledger.leaders.get(token["term"])
        if server in self._world.machines and server != leader:
            self._broken("a token has its leader's term", f"{server} sends {token}")

    def answered(self, host: Hypervisor, order: Order, result: Result) -> None:
        self.boundaries.append(f"{order['work']['action']} is answered")
        self._world.note(f"{host.name}: {order['work']['action']} {order['subject']}: {result}")
        first = self.results[host.name].setdefault(order["id"], result)
        # A journal keeps only the latest orders of each subject.
        if result != first and result["outcome"] != "cancelled":
            self._broken("a repeated order gets the first result", f"{first}, then {result}")

    def _is_stale(self, host: Hypervisor, token: Token) -> bool:
        return _rank(token) < _rank(self.tokens.get(host.name, token))

    # --- what happens on hosts ---------------------------------------------------------

    @override
    def step(self, host: Hypervisor, what: str) -> None:
        if job := JOB.get(None):
            job.stale_steps += self._is_stale(host, job.token)
            self.boundaries.append(f"{host.name} is about to {what}")

    @override
    def acts(self, host: Hypervisor, verb: str, target: str) -> None:
        if target and not FINAL_NAME.fullmatch(target):
            return
        job = JOB.get()
        action, vm = job.order["work"]["action"], self.vm_of(job.order)
        what = f"{host.name}: {verb} {target} for {action} of {job.order['subject']}"
        is_context = target and action in ("boot", "context")  # each writes that CD again
        if job.stale_steps > STEPS_AFTER_CHECK and not is_context:
            self._broken("no effect under a stale token", what)
        if self._is_over(host, job.order):
            self._broken("no effect after an order has ended", what)
        if vm and verb in ("reboot", "reset"):
            self.requests[vm.name].is_reboot_due = False
            self._reboots[vm.oid] += 1
            if self._reboots[vm.oid] > self.requests[vm.name].count(*REBOOTS):
                self._broken("no VM reboots more often than requested", str(vm))

    def _is_over(self, host: Hypervisor, order: Order) -> bool:
        """Whether the host has answered it or a later one, or the zone waits for neither."""
        name, vm = self.orders[order["id"]][0], self.vm_of(order)
        is_awaited = name in self.tables.orders or (
            vm and self.tables.is_busy(vm) and vm in self.tables.vms_on(host.name)
        )
        if not is_awaited and not (vm and self.requests[vm.name].is_forgotten):
            return True
        later = list(self.orders)[list(self.orders).index(order["id"]) :]
        answered = (self.orders[it] for it in later if it in self.results[host.name])
        return any(it[0] == name and _is_stored(it[2]) == _is_stored(order) for it in answered)

    @override
    def changed(self, path: str) -> None:
        if path == lvm.ROOT:
            self.require(lvm_checks.after_entry(self._evidence))
        if path.startswith((DATASTORES, ceph.ROOT, lvm.ROOT)):
            self.require(self.storage.check(self.tables))

    @override
    def started(self, host: Hypervisor, domain: Domain) -> None:
        vm = self.vm_in(domain)
        self._world.note(f"{domain.name} starts on {host.name}")
        self._starts[vm.oid] += 1
        if vm.state == "DONE":
            self._unreported.add(domain.name)
        if self._starts[vm.oid] > self.requests[vm.name].count(*STARTS):
            self._broken("no VM starts more often than requested", str(vm))

    @override
    def runs(self, host: Hypervisor, domain: Domain) -> None:
        self._world.note(f"{domain.name} writes on {host.name}")
        self.require(domains.after_entry(self._evidence))
        self.require(firewall.after_entry(self._evidence))
        self.require(self.storage.guest_writes(self.vm_in(domain), domain))
        self.require(self.storage.check(self.tables))

    @override
    def released(self, domain: Domain) -> None:
        vm = self.vm_in(domain)
        self.requests[vm.name].may_lack_devices |= self.tables.step_of(vm).name != "unplug"

    @override
    def locked_out(self, host: Hypervisor, domain: Domain) -> None:
        """The zone keeps an image from a second writer only while a host reports the first."""
        is_unseen = self.hosts_failed or self._unreported & {host.name, domain.name}
        if (
            is_unseen
            and JOB.get(None) is not None
            and self.requests[self.vm_in(domain).name].is_forgotten
        ):
            self.failed()

    @override
    def failed(self) -> None:
        self.excuse(JOB.get().order)

    # --- what must be true when the faults have ended ------------------------------------

    def has_forgotten_ceph_client(self) -> bool:
        """Whether a guest that ``recover --delete-db`` left has a Ceph image open."""
        return any(
            isinstance(file, ceph.RbdImage)
            for vm, _, domain in self._evidence.domains()
            if self.requests[vm.name].is_forgotten
            for file in domain.disks.values()
        )

    def unfinished(self) -> Findings:
        """What is still to happen."""
        yield from self._check("unfinished")
        tables = self.tables
        for name, (host, order) in tables.orders.items():
            yield "every order finishes", f"{order['work']['action']} of {name} on {host}"
        names = [host.findtext("NAME", "") for host in tables.hosts.values()]
        for name, row in zip(names, tables.hosts.values(), strict=True):
            if row.findtext("STATE") != "2" and not row.findtext("TEMPLATE/MAINTENANCE_STATE"):
                yield "a healthy host is monitored", f"{name}: {row.findtext('TEMPLATE/ERROR')}"
        running = {vm.oid for vm, _, _ in self._evidence.domains()}
        for vm in tables.live_vms:
            if vm.state == "UNKNOWN" or (vm.state == "RUNNING" and vm.oid not in running):
                yield "monitoring finds the true state", str(vm)
            elif vm.state == "CLONING":
                yield "a VM that fits is placed", str(vm)
            elif vm.state == "PENDING":
                if any(accounts.fits(tables, name, vm) for name in names):
                    yield "a VM that fits is placed", str(vm)
                if not vm.xml.findtext("USER_TEMPLATE/SCHED_MESSAGE"):
                    yield "a pending VM says why", str(vm)

    def outcome(self, vm: Vm) -> Findings:
        """Check a VM that has no open order and no call in progress."""
        requests = self.requests[vm.name]
        if vm.state == "CLONING_FAILURE":
            is_right = any(image_state(it) == "ERROR" for it in self.tables.images_of(vm))
        else:
            is_waiting = vm.state in ("PENDING", "UNKNOWN")
            is_right = vm.state == "CLONING" or requests.allows(
                "RUNNING" if is_waiting else vm.state
            )
        error = vm.xml.findtext("USER_TEMPLATE/ERROR", "")
        if not is_right or (requests.is_reboot_due and not requests.excused):
            yield "a VM reaches its desired state", f"{vm} after {requests.calls} {error}"
        if not requests.has_had_effect(vm, hosts_failed=self.hosts_failed):
            yield "an accepted call has its effect", f"{vm} after {requests.calls} {error}"

    def outcomes(self) -> Findings:
        yield from self._check("at_rest")
        for name, requests in self.requests.items():
            if vm := self.tables.vm_named(name):
                yield from self.outcome(vm)
            elif requests.goal:
                yield "a VM reaches its desired state", f"{name} does not exist"
        for oid, image in self.tables.images.items():
            is_created = image.findtext("FORMAT") or f"image-{oid}" in self._failed_images
            if not is_created and (saver := image.findtext("TEMPLATE/SAVED_VM_ID")):
                requests = self.requests[self.tables.vms[int(saver)].name]
                was_recovered = any(it.startswith("recover") for it in requests.calls)
                is_created = requests.may_abort or self.hosts_failed or was_recovered
            if not is_created or image_state(image).startswith(("LOCKED", "DELETE", "CLONE")):
                yield "an image reaches its desired state", f"image {oid}: {image_state(image)}"
