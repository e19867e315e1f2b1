"""A zone with what VM templates name: a user, images and a network."""

from oned.model.calls.template_argument import TemplateArgument
from oned.model.pools.encryption import AttributeCipher
from oned.resources.catalogue import LATEST
from oned.resources.vms.lifecycle import work
from oned.resources.vms.model import HistoryRecord, Vm
from oned.template import Template
from tests.oned.resources.support import storage_zone
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, Known, new_call

LAN = """
NAME=lan VN_MAD=bridge BRIDGE=br0 GATEWAY=10.0.0.1 DNS=10.0.0.2 NETWORK_MASK=255.255.255.0
AR=[TYPE=IP4, IP=10.0.0.10, SIZE=4, DNS=10.0.0.3]
"""
CAPACITY = "CPU=1 MEMORY=128\n"


class Inventory(Known):
    """Network 0 is oneadmin's; alice has the images 0 ``linux``, 1 ``cd`` and 2 ``data``."""

    cipher = AttributeCipher("k" * 32)

    def __init__(self, image_format="qcow2", level=LATEST) -> None:
        super().__init__(level)
        self.fill(self._stock, image_format)

    def _stock(self, image_format) -> None:
        storage_zone.prepared(self)
        self(ONEADMIN, "one.host.allocate", "node1", "qemu", "qemu", -1)
        self.network(LAN)
        for text in ("NAME=linux", "NAME=cd TYPE=CDROM", "NAME=data TYPE=DATABLOCK PERSISTENT=YES"):
            self.imported(self.image(text), image_format)

    def network(self, text, cluster=-1) -> int:
        return self(ONEADMIN, "one.vn.allocate", TemplateArgument.parse(text), cluster)

    def image(self, text, caller=ALICE) -> int:
        return self(
            caller,
            "one.image.allocate",
            TemplateArgument.parse(f"{text} PATH=/var/tmp/a"),
            1,
            False,
        )

    def imported(self, oid, image_format="qcow2") -> None:
        storage_zone.finish(self, oid, format=image_format, size_mb=256)

    def vm(self, text="", caller=ALICE) -> Vm:
        """Create a VM on hold; ``text`` may have another capacity."""
        template = Template.parse(text)
        for name, value, _ in Template.parse(CAPACITY):
            if name not in template:
                template.add(name, value)
        given = TemplateArgument(template)
        return Vm.load(self, self(caller, "one.vm.allocate", given, True))

    def work(self, vm, build=work.boot, vm_mad="qemu"):
        """What host 0 would be told."""
        vm.record = HistoryRecord(
            oid=vm.oid,
            seq=0,
            hostname="node1",
            hid=0,
            cid=0,
            stime=0,
            vm_mad=vm_mad,
            tm_mad="ssh",
            ds_id=0,
        )
        return build(new_call(self, ONEADMIN), vm)
