"""Text that OpenNebula's commands and OneFlow compose means what it means there.

Each test names the code in OpenNebula's ``src`` that composes its text.
"""

import pytest
from lxml import etree

from oned.model.calls.template_argument import TemplateArgument
from oned.resources.networks import Network
from oned.resources.vms.model import Vm
from oned.template import Template
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.inventory import CAPACITY

parse = TemplateArgument.parse


def as_text(zone, noun, oid, *paths) -> str:
    """``template_like_str`` of oca/ruby: it leaves out empty elements."""
    root, lines = etree.fromstring(zone(ONEADMIN, f"one.{noun}.info", oid, False)), []
    for each in (child for path in paths for child in root.find(path)):
        items = [f'  {it.tag}="{it.text}"' for it in each if it.text]
        if len(each):
            lines.append(f"{each.tag}=[\n" + ",\n".join(items) + " ]")
        elif each.text:
            lines.append(f'{each.tag}="{each.text}"')
    return "\n".join(lines)


def instantiate(zone, text, extra) -> Vm:
    oid = zone(ONEADMIN, "one.template.allocate", parse(f"NAME=t {CAPACITY} {text}"))
    arguments = oid, "", True, parse(extra), False
    return Vm.load(zone, zone(ONEADMIN, "one.template.instantiate", *arguments))


@pytest.mark.parametrize(("noun", "oid"), [("user", ALICE.uid), ("group", 1)])
def test_batchquota_sends_the_present_quotas_first(inventory, noun, oid):
    """``merge_quota`` in cli/one_helper/onequota_helper.rb."""
    inventory.vm("DISK=[IMAGE_ID=0] NIC=[NETWORK_ID=0]")
    before = "VM=[VMS=3, CPU=2] VM=[CLUSTER_IDS=0, VMS=2] NETWORK=[ID=0, LEASES=1]"
    inventory(ONEADMIN, f"one.{noun}.quota", oid, parse(f"{before} DATASTORE=[ID=1, IMAGES=9]"))
    sections = [f"{it}_QUOTA" for it in ("DATASTORE", "VM", "NETWORK", "IMAGE")]
    batch = "VM=[VMS=4]\nVM=[CLUSTER_IDS=0, VMS=1]\nNETWORK=[ID=0, LEASES=5]"
    present = as_text(inventory, noun, oid, *sections)
    inventory(ONEADMIN, f"one.{noun}.quota", oid, parse(f"{present}\n{batch}"))
    shown = etree.fromstring(inventory(ONEADMIN, f"one.{noun}.info", oid, False))
    paths = ("VM[not(CLUSTER_IDS)]/VMS", "VM[not(CLUSTER_IDS)]/CPU", "VM[CLUSTER_IDS]/VMS")
    found = [shown.xpath(f"string(*/{it})") for it in (*paths, "*/LEASES", "*/IMAGES")]
    assert found == ["4", "-1", "1", "5", "9"]


def test_an_option_comes_before_the_answer_to_a_user_input(inventory):
    """``instantiate`` in cli/onetemplate and cli/onevrouter."""
    inputs = 'USER_INPUTS=[CPU="M|range-float||0.1..2|1", MEMORY="M|number|| |64"]'
    vm = instantiate(inventory, inputs, 'CPU=0.5\nMEMORY=96\n\nCPU="1"\nMEMORY="64"')
    assert (vm.spec.get("CPU"), vm.spec.get("MEMORY")) == ("0.5", "96")
    assert "CPU" not in vm.template


def test_the_option_context_comes_before_the_templates_own_items(inventory):
    """``create_context_str`` in cli/one_helper.rb."""
    extra = 'CONTEXT=[\n SITE=new,\n  NETWORK="YES",\n  SITE="old"\n]\n'
    context = instantiate(inventory, "CONTEXT=[SITE=old]", extra).spec.vector("CONTEXT")
    assert context["SITE"] == "new"


def test_the_options_of_a_template(inventory):
    """``create_template`` in cli/one_helper.rb, with --vnc, --spice, --video and --raw."""
    extra = """OS = [\n  ARCH = "x86_64",\n  BOOT = "disk0" ]\nCPU=0.5\nVCPU=2\nVCPU=4
DISK=[\n  IMAGE_UNAME="alice",\n  SIZE="512",\n  IMAGE="linux"\n]
NIC=[\n  MODEL="e1000",\n  NETWORK_MODE="AUTO"\n]
GRAPHICS=[ TYPE="vnc", LISTEN="0.0.0.0", KEYMAP="nl-be" ]
GRAPHICS=[ TYPE="spice", LISTEN="0.0.0.0" ]
VIDEO=[ TYPE="virtio", IOMMU="YES", RESOLUTION="" ]"""
    spec = instantiate(inventory, "", extra).spec
    assert (spec.get("VCPU"), spec.vector("GRAPHICS")["TYPE"]) == ("2", "VNC")
    assert (spec.vector("DISK")["SIZE"], spec.vector("NIC")["NETWORK_MODE"]) == ("512", "auto")


def test_updatear_puts_what_it_appends_before_the_present_items(inventory):
    """``update_ar`` in cli/one_helper/onevnet_helper.rb."""
    first, *rest = as_text(inventory, "vn", 0, "AR_POOL").split("\n")
    text = "\n".join([first, "DNS=10.0.0.9, SIZE=8,", *rest])
    inventory(ONEADMIN, "one.vn.update_ar", 0, parse(text))
    (found,) = Network.load(inventory, 0).ranges
    assert (found.size, found.attributes["DNS"]) == (8, "10.0.0.9")


def test_addar_writes_its_netmask_as_mask(inventory):
    """``create_ar`` in cli/one_helper.rb."""
    text = 'AR = [ TYPE="IP4", SIZE = 2, IP = 10.1.0.1, GATEWAY = 10.1.0.9, MASK = 255.0.0.0]'
    inventory(ONEADMIN, "one.vn.add_ar", 0, parse(text))
    assert Network.load(inventory, 0).ranges[1].attributes["MASK"] == "255.0.0.0"


def test_a_saved_disk_gets_its_new_image_first(inventory):
    """``save_as_template`` in oca/ruby/opennebula/virtual_machine_ext.rb."""
    disk = 'DISK = [ IMAGE_ID = 2 , DEV_PREFIX="vd",IMAGE_ID="0",READONLY="NO" ]'
    assert instantiate(inventory, disk, "").spec.vector("DISK")["IMAGE"] == "data"


def test_updateconf_sends_back_what_it_was_shown(inventory):
    """``updateconf`` in cli/onevm."""
    vm = inventory.vm("FEATURES=[PCIHOLE64=1] GRAPHICS=[TYPE=VNC, KEYMAP=jp] BACKUP_CONFIG=[A=1]")
    shown = Template.parse(as_text(inventory, "vm", vm.oid, "TEMPLATE", "BACKUPS"))
    text = Template(
        it for it in shown if it.name in {"OS", "FEATURES", "GRAPHICS", "BACKUP_CONFIG"}
    )
    inventory(ALICE, "one.vm.updateconf", vm.oid, TemplateArgument(text), 0)
    updated = Vm.load(inventory, vm.oid)
    assert (updated.spec, updated.backups) == (vm.spec, vm.backups)


def test_oneflow_sends_the_whole_template_as_extra_attributes(inventory):
    """``init_template_attributes`` in flow/lib/models/role.rb."""
    text = "USER_PRIORITY=5 DISK=[IMAGE_ID=0] TEMPLATE_WARNING=stale"
    vm = instantiate(inventory, text, f'{CAPACITY} {text} SERVICE_ID="7" ROLE_NAME="web"')
    assert len(vm.spec.vectors("DISK")) == 1
    assert vm.template.get("TEMPLATE_WARNING").startswith("USER_PRIORITY")
    assert "stale" not in vm.template.get("TEMPLATE_WARNING")
