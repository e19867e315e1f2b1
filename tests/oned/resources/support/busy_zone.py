"""A zone with objects of every kind that fsck checks, and the means to check and repair it."""

import functools
import itertools
from contextlib import closing

import msgspec

from oned import fsck
from oned.model.tables import repairs
from oned.resources.zone.database.repair import REPAIRS_MAX
from tests.oned.resources.support import scheduling_zone, storage_zone
from tests.oned.resources.support.decisions import ALICE, METHODS, ONEADMIN, Known, new_call
from tests.oned.resources.support.scheduling_zone import parse

WEB, HELD, DONE, ROUTER_VM = range(4)
_VLAN = "VN_MAD=802.1Q PHYDEV=eth0 AUTOMATIC_VLAN_ID=YES"
_FRESH = itertools.count()


class Zone(scheduling_zone.Zone):
    """Alice has all VMs. ``WEB`` runs on host 0, with image 0 and the first lease of network 0."""

    def __init__(self, known):
        """Copy the tables, which are filled once for each class."""
        self.known, self.seconds = known, 0
        known.cipher, tables = self._filled()
        known._connection.commit()
        known._connection.deserialize(tables)

    @classmethod
    @functools.cache
    def _filled(cls):
        with closing(Known()) as known:
            scheduling_zone.Zone.__init__(zone := cls.__new__(cls), known)
            zone.fill()
            known._connection.commit()
            return known.cipher, known._connection.serialize()

    def fill(self):
        self.call("group.addadmin", 1, ALICE.uid)
        storage_zone.configure(self.known, "BRIDGE_LIST=nas")
        for name in ("os", "spare"):
            storage_zone.ready(self.known, name=name)
        for text in (
            f"NAME=lan {_VLAN} AR=[TYPE=IP4, IP=10.0.0.1, SIZE=20]",
            "NAME=anycast VN_MAD=bridge AR=[TYPE=IP4, IP=10.1.0.1, SIZE=2, SHARED=YES]",
        ):
            self.call("vn.allocate", parse(text), -1)
        self.group("ROLE=[NAME=web]")
        self.deploy(
            "DISK=[IMAGE_ID=0] NIC=[NETWORK_ID=0] NIC=[NETWORK_ID=1, IP=10.1.0.1]"
            f" GRAPHICS=[TYPE=VNC] {scheduling_zone.role('web')}"
            " SCHED_ACTION=[ACTION=reboot, TIME=+90000]",
            datastore=0,
        )
        self.call("vm.allocate", parse("CPU=0.5 MEMORY=32 NIC=[NETWORK_ID=0]"), True, caller=ALICE)
        self.act("terminate-hard", self.deploy("DISK=[IMAGE_ID=0] NIC=[NETWORK_ID=0]", host=1))
        self.call("vn.reserve", 0, parse("NAME=mine SIZE=2"), caller=ALICE)
        self.call("vn.hold", 0, parse("LEASES=[IP=10.0.0.15]"))
        self.call("template.allocate", parse("NAME=t VROUTER=yes CPU=1 MEMORY=64"), caller=ALICE)
        floating = "NAME=r NIC=[NETWORK_ID=0, FLOATING_IP=YES]"
        self.call("vrouter.allocate", parse(floating), caller=ALICE)
        self.call("vrouter.instantiate", 0, 1, 0, "", True, parse(""), caller=ALICE)

    def act(self, action, vm):
        self.call("vm.action", action, vm)
        self.run()

    def sql(self, *statements):
        self.known.write((each,) for each in statements)

    def rows(self, table):
        return self.known.rows(f"SELECT * FROM {table}")

    def findings(self):
        return [each.text for each in fsck.check(self.known)]

    def plan(self):
        """Return the arguments of ``repair`` for the zone as it is now."""
        content = fsck.Content(self.known)
        wanted = [content.repair(each) for each in fsck.findings(content) if each.fixes]
        return content.attribute(repairs.TOKEN), wanted

    def repair(self, token, wanted):
        """Return whether each repair was applied."""
        answer = self.fresh_call("repair", token, msgspec.json.encode(wanted).decode())
        return msgspec.json.decode(answer, type=repairs.Outcome).applied

    def repair_all(self):
        for _ in range(4):
            token, wanted = self.plan()
            self.repair(token, wanted[:REPAIRS_MAX])

    def fresh_call(self, verb, *arguments):
        """Call a method of the zone with other random digits each time, as a server does."""
        call = new_call(self.known, ONEADMIN)
        call.fresh = f"{next(_FRESH):016x}" * 4
        answer = METHODS.get(f"one.zone.{verb}").handler(call, *arguments)
        self.known.write(call.changes)
        return answer
