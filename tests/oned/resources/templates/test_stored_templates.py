"""What a stored template has and VMs were made from still works, even if no call may add it."""

import pytest
from lxml import etree

from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.images import Image
from oned.resources.templates.vm_templates import VmTemplate
from oned.resources.vms.model import Vm
from oned.template import Template
from tests.oned.resources.support.decisions import ALICE
from tests.oned.resources.support.inventory import CAPACITY

# The text, the name in the warning, and a path in the VM's TEMPLATE with its value.
MISSPELT = [
    ("GRAPHICS=[TYPE=VNC, PASSWORD=s3cret]", "PASSWORD", "GRAPHICS/TYPE", "VNC"),
    ("DISK=[IMAGE_ID=0, READ_ONLY=YES]", "READ_ONLY", "DISK/READONLY", "NO"),
    ("NIC=[NETWORK_ID=0, SECURITY_GROUP=1]", "SECURITY_GROUP", "NIC/NETWORK", "lan"),
]


def given(text) -> TemplateArgument:
    return TemplateArgument.parse(f"{text} {CAPACITY}")


def stored(zone, text) -> int:
    """Store a template unchecked."""
    oid = zone(ALICE, "one.template.allocate", given("NAME=old"))
    with zone.draft() as draft:
        draft.edit(VmTemplate, oid).template = given(text).read()
    return oid


def instantiate(zone, oid, extra="", *, persistent=False) -> Vm:
    arguments = (oid, "", False, TemplateArgument.parse(extra), persistent)
    return Vm.load(zone, zone(ALICE, "one.template.instantiate", *arguments))


def warnings(zone, vm) -> list[str]:
    log = etree.fromstring(zone(ALICE, "one.vm.log", vm.oid))
    return log.xpath("ENTRY[SEVERITY='W']/MESSAGE/text()")


@pytest.mark.parametrize(("text", "name", "path", "value"), MISSPELT)
def test_a_stored_fault_is_a_warning(inventory, text, name, path, value):
    oid = stored(inventory, text)
    inventory(ALICE, "one.template.update", oid, given(f"NOTE=new {text}"), 0)
    clone = inventory(ALICE, "one.template.clone", oid, "clone", False)
    for vm in (
        instantiate(inventory, clone),
        instantiate(inventory, oid, f"{text} {CAPACITY}"),
        instantiate(inventory, oid, persistent=True),
    ):
        assert etree.fromstring(vm.body()).findtext(f"TEMPLATE/{path}") == value
        (warning,) = warnings(inventory, vm)
        assert name in warning
        assert "s3cret" not in warning
        assert inventory.work(vm)["action"] == "boot"


@pytest.mark.parametrize("text", [case[0] for case in MISSPELT])
def test_no_call_adds_a_misspelt_guard(inventory, text):
    oid = stored(inventory, "")
    for method, *arguments in (
        ("one.template.allocate", given(f"NAME=new {text}")),
        ("one.template.update", oid, given(text), 1),
        ("one.template.instantiate", oid, "", False, given(text), False),
        ("one.template.instantiate", oid, "", False, given(text), True),
        ("one.vm.allocate", given(text), False),
    ):
        with pytest.raises(Failure, match="Did you mean"):
            inventory(ALICE, method, *arguments)


@pytest.mark.parametrize(
    "text",
    [
        "OS=[ARCH=aarch64, MACHINE=virt] VMGROUP=[ROLE=web] MEMORY=0",
        "NIC=[DNS=$DNS] CONTEXT=[NETWORK=$WANTED] MEMORY_MAX=$MAX",
        'GRAPHICS="" FEATURES=[ACPI=""] MEMORY=""',
    ],
)
def test_templates_store_what_a_vm_cannot_have(inventory, text):
    oid = inventory(ALICE, "one.template.allocate", TemplateArgument.parse(f"NAME=new {text}"))
    kept = VmTemplate.load(inventory, oid).template
    kept.remove("TEMPLATE_WARNING")
    assert kept == Template.parse(text)


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("TM_MAD_SYSTEM=fs_lvm", "TM_MAD_SYSTEM other than"),
        ("NIC=[NETWORK_ID=0, NETWORK_MODE=dummy]", "NETWORK_MODE other than"),
        ("NIC=[NETWORK_ID=0] NIC_DEFAULT=[FILTER=clean-traffic]", "FILTER is not supported"),
        ("NIC=[NETWORK_ID=0, DNS=ns] " * 9, "Too many NIC"),
        ("OS=[ARCH=i686] OS=[ARCH=x86_64]", "Only one OS"),
        ("DISK=[IMAGE_ID=0, READONLY=YES, TARGET=hda]", "needs virtio"),
    ],
)
def test_what_never_booted_stays_refused(inventory, text, error):
    with pytest.raises(Failure, match=error):
        instantiate(inventory, stored(inventory, text))


def test_an_unreadable_random_passwd_gives_a_password(inventory):
    vm = instantiate(inventory, stored(inventory, "GRAPHICS=[TYPE=VNC, RANDOM_PASSWD=si]"))
    assert len(vm.spec.vector("GRAPHICS")["PASSWD"]) == 8


@pytest.mark.parametrize("text", ["READONLY=maybe", "READONLY=true DEV_PREFIX=hd"])
def test_an_image_that_gave_a_writable_disk_still_does(inventory, text):
    with inventory.draft() as draft:
        draft.edit(Image, 0).template = Template.parse(text)
    vm = inventory.vm("DISK=[IMAGE_ID=0]")
    assert vm.spec.vector("DISK")["READONLY"] == "NO"
    assert ["READONLY is ignored" in line for line in warnings(inventory, vm)] == [True]


@pytest.mark.parametrize(
    ("image", "text"),
    [
        ("READONLY=true", "DISK=[IMAGE=new, TARGET=hda]"),
        ("DEV_PREFIX=hd", "DISK=[IMAGE=new, READONLY=on]"),
        ("DEV_PREFIX=sd", "DISK=[IMAGE=new, READONLY=1] OS=[SD_DISK_BUS=sata]"),
    ],
)
def test_no_new_read_only_disk_is_writable(inventory, image, text):
    inventory.imported(inventory.image(f"NAME=new {image}"))
    oid = inventory(ALICE, "one.template.allocate", given(f"NAME=new {text}"))
    with pytest.raises(Failure, match="needs virtio"):
        instantiate(inventory, oid)


def test_a_long_vnc_password_is_a_warning(inventory):
    def logged(items):
        return warnings(inventory, inventory.vm(f"GRAPHICS=[{items}]"))

    assert logged("TYPE=vnc, PASSWD=123456789") == [
        "GRAPHICS/PASSWD is too long: VNC checks only its first 8 bytes"
    ]
    for items in ("VNC, PASSWD=12345678", "VNC, RANDOM_PASSWD=YES", "SPICE, PASSWD=123456789"):
        assert logged(f"TYPE={items}") == []


@pytest.mark.parametrize("name", ["emulator", "AS_UID"])
def test_a_tenant_adds_no_user_input_for_a_restricted_attribute(inventory, name):
    old, new = (f'NAME=t USER_INPUTS=[{name}="O|fixed|||{value}"]' for value in "01")
    oid = stored(inventory, old)
    inventory(ALICE, "one.template.update", oid, given(f"NOTE=a {old}"), 0)
    for method, *arguments in (
        ("one.template.allocate", given(new)),
        ("one.template.update", oid, given(new), 1),
        ("one.template.instantiate", oid, "", False, given(new), True),
    ):
        with pytest.raises(Failure, match=f"restricted attribute {name.upper()}"):
            inventory(ALICE, method, *arguments)


def test_warnings_are_limited(inventory):
    slips = " ".join(f"SUBMIT{'_' * count}ON_HOLD=YES" for count in range(2, 72))
    lines = warnings(inventory, instantiate(inventory, stored(inventory, slips)))
    assert len(lines) == 16


@pytest.mark.parametrize("console", ["VNC", "SPICE"])
def test_a_password_whose_key_is_lost_becomes_a_random_one(inventory, console):
    text = f'GRAPHICS=[TYPE={console}, PASSWD="oned-sealed:{"A" * 40}."]'
    vm = instantiate(inventory, stored(inventory, text))
    assert len(vm.spec.vector("GRAPHICS")["PASSWD"]) >= 8
    assert "oned-sea" not in vm.body()
    assert "one_key" in str(warnings(inventory, vm))
