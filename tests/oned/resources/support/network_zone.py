"""A zone with running VMs on networks. The tests answer for its hosts."""

from oned.model.calls.template_argument import TemplateArgument
from oned.resources.networks import updates
from oned.resources.vms.operations import network_update
from tests.oned.resources.support.decisions import ONEADMIN
from tests.oned.resources.support.hotplug_zone import Zone

parse = TemplateArgument.parse
NIC = "NIC=[NETWORK_ID=1]"


class Networks(Zone):
    created = 0

    def add(self, text, owner=0):
        self.created += 1
        oid = self.network(f"NAME=n{self.created} AR=[TYPE=ETHER, SIZE=9] {text}")
        self.admin("vn.chown", oid, owner, -1)
        return oid

    def vlan(self, oid):
        return int(self.shown("VLAN_ID", "vn", oid)[0])

    def update(self, text, oid=1, caller=ONEADMIN):
        self(caller, "one.vn.update", oid, parse(text), 1)

    def visit(self):
        for mark in updates.MARKS.find(self):
            self.decide(network_update.visit, mark.network_id, mark.vm_id)

    def progress(self):
        lists = [it for it in updates.STATUSES for _ in self.shown(f"{it}_VMS/ID", "vn", 1)]
        return " ".join([*self.shown("STATE", "vn", 1), *lists])
