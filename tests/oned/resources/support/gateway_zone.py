"""Three hosts, a public network (0), and a template from which tenants create networks."""

from oned import fsck
from oned.model.calls.slices import at_once
from oned.resources.vm_sets.vrouters.model import VirtualRouter
from oned.resources.vrouters.gateways import wanted
from tests.oned.resources.support import scheduling_zone
from tests.oned.resources.support.decisions import ALICE, METHODS, new_call
from tests.oned.resources.support.scheduling_zone import parse

PUBLIC = """
NAME=public VN_MAD=bridge BRIDGE=br0 GATEWAY=192.0.2.1 DNS=192.0.2.53 NETWORK_MASK=255.255.255.0
AR=[TYPE=IP4, IP=192.0.2.1, SIZE=200]
"""
PRIVATE = "NAME=private VN_MAD=vxlan PHYDEV=eth1 AUTOMATIC_VLAN_ID=YES"


class Zone(scheduling_zone.Zone):
    def __init__(self, known):
        super().__init__(known)
        for host in range(3):
            self.set("host", host, "GATEWAYS=YES")
        self.call("vn.allocate", parse(PUBLIC), -1)
        self.call("vntemplate.allocate", parse(PRIVATE))
        self.call("vntemplate.chmod", 0, 1, 1, 0, 1, 0, 0, 1, 0, 0)

    def network(self, extra="GATEWAY_TO=public", name="backend", caller=ALICE):
        return self.call("vntemplate.instantiate", 0, name, parse(extra), caller=caller)

    def guest(self, name="web", network=1):
        return self.create(f'NAME="{name}" NIC=[NETWORK_ID={network}] CONTEXT=[NETWORK=YES]')

    def forward(self, text, caller=ALICE):
        return self.call("vrouter.addforward", 0, parse(text), caller=caller)

    def warned(self, method, *arguments, by=ALICE):
        """Make a call, and return its warnings as one text."""
        call = new_call(self.known, by, f"one.{method}")
        METHODS.get(f"one.{method}").handler(call, *arguments)
        self.known.write(call.changes)
        return "\n".join(call.warnings)

    def forwards(self, tag="ID"):
        return self.shown("vrouter", 0, f"GATEWAY/FORWARDS/FORWARD/{tag}")

    def public(self):
        """Return the last numbers of the leased public addresses, and alice's usage of them."""
        assert not [it.text for it in fsck.check(self.known) if " host " not in f" {it.text}"]
        used = self.shown("user", 2, "NETWORK_QUOTA/NETWORK[ID=0]/LEASES_USED")
        leased = [int(it.rpartition(".")[2]) for it in self.shown("vn", 0, "//LEASE/IP")]
        return leased, sum(map(int, used))

    def wanted(self, host=0, oid=0):
        def build(call):
            return at_once(wanted.build(call, call.load(VirtualRouter, oid), host))

        return self.known.decide(build)
