"""A zone with a running VM, images and a network. The tests answer for its host."""

from lxml import etree

from oned.model.calls.template_argument import TemplateArgument
from oned.model.tables.orders import OpenOrder
from oned.resources.reactions import results
from oned.resources.vms.lifecycle import work
from oned.resources.vms.model import Vm
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, new_call
from tests.oned.resources.support.inventory import Inventory

DATA, SCRATCH = "DISK=[IMAGE=data, DEV_PREFIX=vd]", "DISK=[TYPE=fs, SIZE=10]"
NIC = "NIC=[NETWORK_ID=0]"
FAILURE, SUCCESS, RETRY, DELETE, RECREATE, DELETE_DB = range(6)


class Zone(Inventory):
    """With alice's VM 0."""

    def start(self, text=f"DISK=[IMAGE=linux, TARGET=vdc] {NIC}"):
        self.vm(f"{text} CONTEXT=[NETWORK=YES, PASSWORD=secret]")
        self.admin("vm.deploy", 0, 0, False, -1, "")
        self.finish()

    def admin(self, method, *arguments):
        return self(ONEADMIN, f"one.{method}", *arguments)

    def change(self, method, device):
        given = TemplateArgument.parse(device) if isinstance(device, str) else device
        assert self(ALICE, f"one.vm.{method}", 0, given) == 0

    def complete(self, method, device):
        self.change(method, device)
        return self.finish()

    def act(self, action):
        self.admin("vm.action", action, 0)
        return self.finish()

    def order(self):
        rows = self.rows("SELECT body FROM open_orders WHERE name LIKE 'vm-%'")
        return OpenOrder.parse(rows[0][0]) if rows else None

    def answer(self, outcome="done", **values):
        """Return the action that was answered."""
        row = self.order()
        self.decide(results.finish, row, {"outcome": outcome, "message": "why", **values})
        return row.order["work"]["action"]

    def finish(self):
        return [self.answer() for _ in iter(self.order, None)]

    def state(self):
        return Vm.load(self, 0).lifecycle_state

    def shown(self, path, kind="vm", oid=0):
        document = etree.fromstring(self.admin(f"{kind}.info", oid, False))
        return [each.text or "" for each in document.xpath(path)]

    def domain(self):
        return etree.fromstring(work.boot(new_call(self, ONEADMIN), Vm.load(self, 0))["xml"])

    def usage(self, user=2):
        return self.shown("*/*/*[contains(name(), '_USED')][. > 0]", "user", user)

    def held(self):
        return {
            "quotas": self.usage(),
            "host": self.shown(".//DISK_USAGE", "host"),
            "leases": self.shown("USED_LEASES", "vn"),
            "images": [self.shown("RUNNING_VMS", "image", oid) for oid in range(3)],
        }

    def devices(self):
        return (
            self.shown("TEMPLATE/DISK/*"),
            self.shown("TEMPLATE/NIC/*"),
            self.shown(".//CONTEXT/*"),
        )
