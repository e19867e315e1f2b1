"""Calls that third-party clients make, and the form of the answers that they read."""

from decisions import ALICE
from lxml import etree

from oned.model.calls.template_argument import TemplateArgument
from oned.resources.images import Image


def test_terraform_sends_the_format_of_a_datablock_after_creating_it(inventory):
    empty = TemplateArgument.parse("NAME=empty TYPE=DATABLOCK SIZE=128")
    oid = inventory(ALICE, "one.image.allocate", empty, 1, False)
    inventory.imported(oid, "raw")
    inventory(
        ALICE, "one.image.update", oid, TemplateArgument.parse("DRIVER=qcow2 FORMAT=qcow2"), 1
    )
    template = Image.load(inventory, oid).template
    assert template.get("FORMAT") == "qcow2"
    assert template.get("WARNING") == "FORMAT has no effect after creation: the file stays raw."
    assert inventory.vm(f"DISK=[IMAGE_ID={oid}]").spec.vector("DISK")["DRIVER"] == "raw"


def test_the_short_vm_pool_has_the_order_of_the_schema(inventory):
    vm = inventory.vm("GRAPHICS=[TYPE=VNC] NIC=[NETWORK_ID=0] DISK=[IMAGE_ID=0] VCPU=2")
    pool = inventory(ALICE, "one.vmpool.info", -2, -1, -1, -1, "")
    shown = etree.fromstring(pool.show([(vm.oid, vm.body())]))
    names = [child.tag for child in shown.find("TEMPLATE")]
    assert names == ["CPU", "MEMORY", "VCPU", "DISK", "NIC", "GRAPHICS"]
