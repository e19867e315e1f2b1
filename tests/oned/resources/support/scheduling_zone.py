"""Three hosts with four cores each, and the leader's scheduling loops without a server."""

from contextlib import suppress

from lxml import etree

from oned.model.calls.failures import Failure
from oned.model.calls.slices import at_once
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import Host
from oned.resources.vms.ha import evacuation
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import emptying, planning, plans, rescheduling, scheduling
from oned.resources.vms.scheduler.departures import Departures
from oned.resources.vms.scheduler.offers import Offers
from oned.resources.vms.scheduler.restarting import Restarts
from tests.oned.resources.support import fencing_zone
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, new_call

parse = TemplateArgument.parse


def role(name):
    return f"VMGROUP=[VMGROUP_NAME=app, ROLE={name}]"


def restart_all(zone, offers, host):
    """Restart the VMs of a fenced host as the leader does, whose ``offers()`` follow the hosts."""
    decide, current = zone.known.decide, offers()
    restarts = Restarts(current, host)
    for vm in at_once(decide(restarts.queue)):
        decide(evacuation.settle, vm)
        with suppress(Failure):
            if decide(evacuation.is_due, vm):
                target = at_once(decide(restarts.plan, vm))
                decide(evacuation.carry_out, vm, target)
                current.put_host(target, Host.load(zone.known, target))
    zone.run()


class Zone(fencing_zone.Zone):
    def offers(self):
        offers = Offers()
        for host in Host.load_all(self.known, range(3)):
            offers.put_host(host.oid, host)
        for store in Datastore.load_all(self.known, (0, 100, 101)):
            offers.put_datastore(store.oid, store)
        return offers

    def set(self, kind, oid, text):
        self.call(f"{kind}.update", oid, parse(text), 1)

    def shown(self, kind, oid, path):
        return [
            it.text for it in etree.fromstring(self.call(f"{kind}.info", oid, False)).xpath(path)
        ]

    def group(self, text):
        return self.call("vmgroup.allocate", parse(f"NAME=app {text}"), caller=ALICE)

    def create(self, text="", cpu=1):
        return self.call("vm.allocate", parse(f"CPU={cpu} MEMORY=64 {text}"), False, caller=ALICE)

    def place(self, *texts, cpu=1):
        """Create VMs, deploy them in batches, and return their hosts."""
        vms = [self.create(text, cpu) for text in texts]
        waiting = vms.copy()
        while waiting:
            call, offers = new_call(self.known, ONEADMIN), self.offers()
            batch = scheduling.Batch(offers, scheduling.screen(call, waiting[0], offers))
            while waiting and batch.add(call, waiting[0]):
                del waiting[0]
            self.known.decide(scheduling.carry_out_all, batch.placements)
        self.run()
        return self.hosts(vms)

    def hosts(self, vms=range(20)):
        return [vm.record and vm.record.hid for vm in Vm.load_all(self.known, vms)]

    def next_host(self, vm):
        offers = self.offers()
        screening = self.known.decide(rescheduling.screen, vm, offers)
        list(screening.slices)
        return self.known.decide(rescheduling.choose_host, vm, offers, screening)

    def maintain(self, host=0, *, finishes=True):
        """Run the leader's loop until nothing changes. Return each VM's standing and text."""
        decide = self.known.decide
        for _ in range(6 if finishes else 1):
            for row in decide(emptying.in_progress):
                departures = Departures(self.offers(), row.host_id)
                for vm in at_once(decide(emptying.queue, row)):
                    if row.host_id not in decide(rescheduling.busy_hosts):
                        decide(emptying.explain, row, vm, self._try_move(row, vm, departures))
                decide(emptying.settle, row, at_once(decide(emptying.report, row)))
            if finishes:
                self.run()
        report = etree.fromstring(self.call("host.maintenance", host))
        return {int(vm[0].text): (vm[2].text, vm[3].text) for vm in report.iterfind("VM")}

    def restart(self, host=0):
        """Let the leader make one pass over the VMs of a fenced host."""
        restart_all(self, self.offers, host)

    def _try_move(self, row, vm, departures):
        decide = self.known.decide
        try:
            if (host := at_once(decide(emptying.plan, row, vm, departures))) is not None:
                decide(emptying.carry_out, row, vm, host)
        except Failure as failure:
            return failure.reason
        return ""

    def explained(self, method, *arguments):
        stream = self.call(method, *arguments, caller=ALICE)
        return etree.fromstring(f"<A>{''.join(stream.parts())}</A>")

    def why(self, vm):
        return [it.text for it in self.explained("vm.why", vm).iter("REASON")]

    def optimize(self, settings="POLICY=balance"):
        """Return the planned targets by VM."""

        def compute():
            actions = yield from self.known.decide(planning.compute, 0, self.offers())
            self.known.decide(plans.store, 0, actions)

        self.set("cluster", 0, f"ONE_DRS=[{settings}]")
        self.call("cluster.optimize", 0)
        list(compute())
        columns = (map(int, self.shown("cluster", 0, f"//{it}")) for it in ("VM_ID", "HOST_ID"))
        return dict(zip(*columns, strict=True))

    def advance_plan(self):
        """Start the actions that may start. Return the states of the plan and its actions."""
        while action := self.known.decide(plans.next_action, 0):
            try:
                list(self.known.decide(planning.verify, action))
                self.known.decide(plans.start, action)
            except Failure as failure:
                self.known.decide(plans.skip, action, failure.text)
        self.known.decide(plans.settle, 0)
        return [*map(int, self.shown("cluster", 0, "PLAN//STATE"))]
