"""Three hosts that can fail and be fenced, with local, shared and Ceph datastores."""

from oned.model.calls.template_argument import TemplateArgument
from oned.model.pools.encryption import AttributeCipher
from oned.model.tables import orders
from oned.resources.datastores import measurements
from oned.resources.hosts import fences, records, reports
from oned.resources.hosts.model import MONITORED, Host
from oned.resources.reactions import results
from oned.resources.reactions.fencing import phases
from oned.resources.vms.guest import monitoring
from oned.resources.vms.ha import evacuation
from oned.resources.vms.model import Vm
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, new_call

A, B, C = range(3)
LOCAL, SHARED, CEPH = 0, 100, 101
DEVICE = "FENCE_AGENT=fence_ipmilan FENCE_IP=192.0.2.1 FENCE_PASSWORD=hunter2"
parse = TemplateArgument.parse


class Zone:
    """Hosts kvm-a, kvm-b and kvm-c, shown by their last letter. The first one fails."""

    def __init__(self, known):
        self.known, self.seconds = known, 0
        known.cipher = AttributeCipher("k" * 32)
        known.fill(self._furnish)

    def _furnish(self):
        known = self.known
        self.call("user.allocate", "alice", "password", "core", [])
        for name in "abc":
            oid = self.call("host.allocate", f"kvm-{name}", "kvm", "kvm", -1)
            known.decide(records.record_addresses, oid, [f"10.0.0.{oid + 1}", "192.168.122.1"])
            with known.draft() as draft:
                host = draft.edit(Host, oid)
                host.state = MONITORED
                host.share.update(TOTAL_CPU=400, TOTAL_MEM=2**30)
        for driver in ("shared", "ceph"):
            text = f"NAME={driver} TYPE=SYSTEM_DS TM_MAD={driver}"
            oid = self.call("datastore.allocate", parse(text), -1)
            space = {"total_mb": 1000, "used_mb": 0, "free_mb": 1000}
            known.decide(measurements.record, oid, {"outcome": "done", "space": space})
        self.update("cluster", "HA_POLICY=restart")
        self.update("host", DEVICE)

    def call(self, method, *arguments, caller=ONEADMIN):
        return self.known(caller, f"one.{method}", *arguments)

    def update(self, kind, text):
        self.call(f"{kind}.update", 0, parse(text), 1)

    def deploy(self, text="", datastore=SHARED, host=A, cpu=1):
        template = parse(f"CPU={cpu} MEMORY=64 DISK=[TYPE=fs, SIZE=1] {text}")
        vm = self.call("vm.allocate", template, True, caller=ALICE)
        self.call("vm.deploy", vm, host, False, datastore, "")
        self.run()
        return vm

    def advance(self, *, silent=(A,), may_fence=True):
        call = new_call(self.known, ONEADMIN)
        call.now += self.seconds
        peers = [it for it in (B, C) if it not in silent]
        phases.advance(
            call, A, phases.Contact(A not in silent, may_fence and A in silent, peers, silent)
        )
        self.known.write(call.changes)

    def lose(self, host=A):
        self.known.decide(reports.record_error, host, "no answer")
        for vm in Host.load(self.known, host).vms:
            self.known.decide(monitoring.compare, vm, host, None)

    def declare(self, host=A):
        self.lose(host)
        self.call("host.fenced", host)

    def evacuate(self, vm=0, host=B):
        self.known.decide(evacuation.settle, vm)
        self.known.decide(evacuation.carry_out, vm, host)

    def phase(self, host=A):
        fence = fences.load(self.known, host)
        return fence and fence.phase

    def sent(self):
        rows = (orders.OpenOrder.parse(row.body) for row in orders.ROWS.find(self.known))
        return {
            f"{row.order['work']['action']}@{row.target.host[-1]}": row
            for row in rows
            if phases.may_send(row, self.phase(row.host_id))
        }

    def answer(self, name, outcome="done", **result):
        self.known.decide(results.finish, self.sent()[name], {"outcome": outcome, **result})
        return name

    def run(self):
        """Let the orders that are not held back succeed, and list them."""
        return " ".join(self.answer(min(sent)) for _ in range(20) if (sent := self.sent()))

    def where(self, oid=0):
        vm = Vm.load(self.known, oid)
        return vm.lifecycle_state.name, vm.current_history.hostname[-1]
