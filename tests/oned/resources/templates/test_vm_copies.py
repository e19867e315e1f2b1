"""A saved or restored VM is the same VM. Each test runs for both ways of copying."""

from contextlib import closing
from dataclasses import replace

import pytest

from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.templates.vm_templates import VmTemplate
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.template import Template, Vector
from tests.oned.resources.support.backup_zone import Backups, text
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.storage_zone import BOB

FRONT = """NAME=front VN_MAD=fw BRIDGE=br1 GATEWAY=192.0.2.1 DNS=192.0.2.2 FILTER_MAC_SPOOFING=YES
    OUTBOUND_AVG_BW=500 AR=[TYPE=IP4, IP=192.0.2.10, SIZE=20]"""
NIC, SSH = "NIC=[NETWORK_ID=1]", 100
DISK = "DISK=[IMAGE_ID=0, DEV_PREFIX=vd]"
OF_LEASE = ("IP", "MAC", "TARGET")


class Copies(Backups):
    """Alice's VM 0 comes from oneadmin's template 0, and may use the filtered network 1."""

    def __init__(self):
        super().__init__()
        self.network(FRONT)
        rule = "NAME=ssh RULE=[RULE_TYPE=INBOUND, PROTOCOL=TCP, RANGE=22]"
        assert self(ALICE, "one.secgroup.allocate", text(rule)) == SSH

    def launch(self, more, extra=""):
        self.admin("template.allocate", text(f"NAME=offer CPU=1 MEMORY=128 {more}"))
        self.admin("template.chmod", 0, 1, 1, 0, 0, 0, 0, 1, 0, 0, False)
        self.instantiate(0, extra)
        self.admin("vm.deploy", 0, 0, False, -1, "")
        self.finish()

    def instantiate(self, template, extra="", caller=ALICE):
        oid = self(caller, "one.template.instantiate", template, "", True, text(extra), False)
        return Vm.load(self, oid)

    def saved(self, caller=ALICE):
        return self(caller, "one.vm.save", 0, "copy")

    def restored(self, caller=ALICE):
        self.back_up()
        self.describe(
            disks=[f"disk.{it}" for it in self.shown("TEMPLATE/DISK[CLONE='YES']/DISK_ID")]
        )
        options = text("NAME=copy NO_IP=YES")
        answer = self(caller, "one.image.restore", self.backups()[-1], 1, options)
        self.finish()
        return int(answer.split()[0])

    def template(self, oid):
        return VmTemplate.load(self, oid).template

    def original(self):
        return Vm.load(self, 0)


@pytest.fixture
def zone():
    with closing(Copies()) as made:
        yield made


@pytest.fixture(params=["saved", "restored"])
def copy(request, zone):
    """Copy VM 0, and return the new VM."""
    return lambda: zone.instantiate(getattr(zone, request.param)())


def nics(vm, name="NIC"):
    return [
        {key: value for key, value in nic.items() if key not in OF_LEASE}
        for nic in vm.spec.vectors(name)
    ]


@pytest.mark.parametrize(
    ("changes", "groups"),
    [("attach detach", "100"), ("attach", "100"), ("detach", None), ("", "0")],
)
def test_a_copy_has_exactly_the_security_groups(zone, copy, changes, groups):
    zone.launch(f"{DISK} {NIC}")
    for verb in changes.split():
        zone(ALICE, f"one.vm.{verb}sg", 0, 0, SSH if verb == "attach" else 0)
    made = copy()
    assert made.spec.vector("NIC").get("SECURITY_GROUPS") == groups
    assert nics(made) == nics(zone.original())


def test_neither_nic_default_nor_the_network_adds_a_group_to_a_copy(zone, copy):
    zone.launch(f"{DISK} {NIC} NIC_DEFAULT=[SECURITY_GROUPS={SSH}]")
    for group in (0, SSH):
        zone(ALICE, "one.vm.detachsg", 0, 0, group)
    zone.admin("vn.update", 1, text(f'SECURITY_GROUPS="0,{SSH}"'), 1)
    assert "SECURITY_GROUPS" not in copy().spec.vector("NIC")


def test_a_group_that_was_deleted_is_left_out_with_a_warning(zone):
    zone.launch(f"{DISK} NIC=[NETWORK_ID=1, SECURITY_GROUPS={SSH}, INHERITED_SECURITY_GROUPS=none]")
    zone.back_up(), zone.describe(), zone.act("terminate")
    zone(ALICE, "one.secgroup.delete", SSH)
    zone(ALICE, "one.image.restore", zone.backups()[0], 1, text(""))
    zone.finish()
    assert f"lacks security group {SSH}" in zone.template(1).get("TEMPLATE_WARNING")
    assert "SECURITY_GROUPS" not in zone.instantiate(1).spec.vector("NIC")


def test_a_tenants_copy_keeps_settings_prices_and_limits(zone, copy):
    own = "GATEWAY=192.0.2.254, METRIC=50, METHOD=skip, MODEL=e1000, RDP=YES, LABEL=mine"
    guards = "FILTER_IP_SPOOFING=YES, FILTER_MAC_SPOOFING=NO, INBOUND_AVG_BW=1000"
    disk = "DISK=[IMAGE_ID=0, DEV_PREFIX=vd, TOTAL_IOPS_SEC=50, CACHE=none]"
    zone.launch(f"CPU_COST=5 {disk} NIC=[NETWORK_ID=1, {own}, {guards}] OS=[KERNEL=/boot/k]")
    made = copy()
    assert nics(made) == nics(zone.original())
    assert made.spec.get("CPU_COST") == zone.original().spec.get("CPU_COST") != ""
    assert made.spec.vector("DISK")["TOTAL_IOPS_SEC"] == "50"
    assert made.spec.vector("OS")["KERNEL"] == "/boot/k"


def test_what_a_nic_has_from_its_network_follows_the_network(zone):
    zone.launch(f"{DISK} {NIC}")
    template = zone.saved()
    zone.admin("vn.update", 1, text("DNS=192.0.2.3 OUTBOUND_AVG_BW=100"), 1)
    nic = zone.instantiate(template).spec.vector("NIC")
    assert (nic["DNS"], nic["OUTBOUND_AVG_BW"]) == ("192.0.2.3", "100")


def test_a_limit_that_an_administrator_lifted_stays_lifted(zone, copy):
    zone.launch(f"{DISK} {NIC}")
    zone.admin("vm.updatenic", 0, 0, text("NIC=[INBOUND_AVG_BW=7]"), 0)
    zone.finish()
    nic = copy().spec.vector("NIC")
    assert (nic["INBOUND_AVG_BW"], nic["OUTBOUND_AVG_BW"]) == ("7", "0")


def test_a_tenants_nic_default_does_not_become_an_exemption(zone, copy):
    zone.launch(f"{DISK} {NIC}", "NIC_DEFAULT=[FILTER_IP_SPOOFING=NO, INBOUND_AVG_BW=99999]")
    zone.admin("vn.update", 1, text("FILTER_IP_SPOOFING=YES INBOUND_AVG_BW=10"), 1)
    nic = copy().spec.vector("NIC")
    assert (nic["FILTER_IP_SPOOFING"], nic["INBOUND_AVG_BW"]) == ("YES", "10")


def test_boot_order_aliases_and_context_follow_the_renumbered_devices(zone, copy):
    alias = "NIC_ALIAS=[NETWORK_ID=1, PARENT=NIC1]"
    context = "CONTEXT=[NETWORK=YES, ETH1_SEARCH_DOMAIN=example.org]"
    disks = f"DISK=[TYPE=fs, SIZE=5, DEV_PREFIX=vd] {DISK}"
    zone.launch(f'{disks} {NIC} {NIC} {alias} {context} OS=[BOOT="nic0,nic1,disk0,disk1"]')
    zone.complete("detach", 0), zone.complete("detachnic", 0)
    made = copy()
    assert made.spec.vector("OS")["BOOT"] == "nic0,disk0"
    assert made.spec.vector("DISK")["TARGET"] == zone.original().spec.vector("DISK")["TARGET"]
    assert made.spec.vector("NIC_ALIAS")["PARENT_ID"] == "0"
    items = made.spec.vector("CONTEXT")
    assert (items["ETH0_SEARCH_DOMAIN"], items["ETH0_IP"]) == (
        "example.org",
        made.spec.vector("NIC")["IP"],
    )
    assert not [key for key in items if key.startswith("ETH1")]


def test_a_disk_that_was_attached_later_does_not_boot_the_copy(zone, copy):
    zone.launch("DISK=[IMAGE_ID=0, TARGET=vdc]")
    zone.complete("attach", "DISK=[IMAGE_ID=0, TARGET=vda]")
    assert [it.get("ORDER") for it in copy().spec.vectors("DISK")] == ["1", None]


def test_a_restored_system_disk_boots_wherever_it_is(zone):
    zone.imported(zone.image("NAME=blank TYPE=DATABLOCK"))
    zone.launch(f"DISK=[IMAGE_ID=3, DEV_PREFIX=vd] {DISK}")
    images = [it["IMAGE_ID"] for it in zone.template(zone.restored()).vectors("DISK")]
    assert [zone.shown("TYPE", "image", int(it)) for it in images] == [["2"], ["0"]]


def test_a_copy_has_what_was_changed_later(zone, copy):
    zone.launch(f"{DISK} CONTEXT=[ROLE=old, ETH0_IP=192.0.2.99] GRAPHICS=[TYPE=VNC]")
    zone.act("poweroff")
    changes = (
        "CONTEXT=[ROLE=new] FEATURES=[ACPI=NO] GRAPHICS=[KEYMAP=de] BACKUP_CONFIG=[KEEP_LAST=3]"
    )
    zone(ALICE, "one.vm.updateconf", 0, text(changes), 1)
    zone(ALICE, "one.vm.update", 0, text("LABELS=web SERVICE_ID=4 OS=[KERNEL=/etc/shadow]"), 1)
    zone(ALICE, "one.vm.resize", 0, text("MEMORY=64"), False)
    zone.finish()
    made, original = copy(), zone.original()
    for name in ("CONTEXT", "FEATURES", "MEMORY"):
        assert made.spec.values(name) == original.spec.values(name)
    assert made.spec.vector("GRAPHICS")["KEYMAP"] == "de"
    assert (made.backups.keep_last, made.template.get("LABELS")) == (3, "web")
    assert "shadow" not in made.body()
    assert "SERVICE_ID" not in made.template


def test_a_copy_keeps_the_hardware_that_were_the_defaults(zone, copy):
    zone.admin("cluster.update", 0, text("OS=[MACHINE=q35] NIC=[MODEL=e1000]"), 1)
    zone.launch(f"{DISK} {NIC}")
    made = copy()
    assert (made.spec.vector("OS")["MACHINE"], nics(made)[0]["MODEL"]) == ("q35", "e1000")


def test_a_saved_template_still_asks_and_expands(zone):
    inputs = 'USER_INPUTS=[PASS="M|password|Root"]'
    context = 'CONTEXT=[HOST="$NAME", PASSWORD="$PASS", OWNER="$UNAME"]'
    zone.launch(f'{DISK} {inputs} {context} SCHED_ACTION=[ACTION=reboot, TIME="+60"]', "PASS=first")
    zone(ALICE, "one.vm.updateconf", 0, text("CONTEXT=[OWNER=nobody]"), 1)
    zone.finish()
    template = zone.saved()
    assert "first" not in zone.admin("template.info", template, False, True)
    assert zone.template(template).vector("USER_INPUTS")["PASS"] == "M|password|Root"
    made = zone.instantiate(template, "PASS=second")
    assert [made.spec.vector("CONTEXT")[it] for it in ("HOST", "OWNER")] == [made.name, "nobody"]
    assert "<PASSWORD><![CDATA[second" in zone.admin("vm.info", made.oid, True)
    assert len(made.sched_actions) == 1


def test_a_vm_without_a_template_is_saved_but_only_by_who_manages_it(zone):
    zone.boot("CONTEXT=[PASSWORD=secret]")
    zone(ALICE, "one.vm.chmod", 0, 1, 1, 0, 1, 0, 0, 0, 0, 0)
    with pytest.raises(Failure, match="MANAGE VM"):
        zone.saved(BOB)
    zone(ALICE, "one.vm.chmod", 0, 1, 1, 0, 1, 1, 0, 0, 0, 0)
    assert "secret" not in zone.admin("template.info", zone.saved(BOB), False, True)
    assert "secret" in zone.admin("template.info", zone.saved(), False, True)


def test_saving_does_not_adopt_what_the_tenant_wrote_into_the_template_later(zone):
    zone(ALICE, "one.template.allocate", text(f"NAME=own CPU=1 MEMORY=128 {DISK}"))
    zone.instantiate(0)
    zone(ALICE, "one.template.update", 0, text("OS=[KERNEL=/etc/shadow]"), 1)
    assert "shadow" not in zone.instantiate(zone.saved(ONEADMIN), caller=ONEADMIN).body()


def saved_by_ruby(zone):
    """Do what OpenNebula's client does, but keep the images."""
    of_nic = "AR_ID BRIDGE CLUSTER_ID IP MAC TARGET NIC_ID NETWORK_ID VN_MAD SECURITY_GROUPS"
    of_disk = "SOURCE ORIGINAL_SIZE DISK_ID IMAGE OPENNEBULA_MANAGED SIZE TYPE"
    update = Template.parse("SAVED_TEMPLATE_ID=0")
    for name, removed in (("NIC", of_nic), ("DISK", of_disk)):
        for device in zone.original().spec.vectors(name):
            update.add(name, Vector({k: v for k, v in device.items() if k not in removed.split()}))
    template = zone(ALICE, "one.template.clone", 0, "copy", False)
    zone(ALICE, "one.template.update", template, text(update.to_text()), 1)
    return template


def test_opennebulas_client_saves_a_tenants_vm_with_its_firewall(zone):
    disk = "DISK=[IMAGE_ID=0, TOTAL_IOPS_SEC=50, OPENNEBULA_MANAGED=YES]"
    alias = "NIC_ALIAS=[NETWORK_ID=1, PARENT=NIC0]"
    zone.launch(f"CPU_COST=5 {disk} NIC=[NETWORK_ID=1, INBOUND_AVG_BW=9] {alias}")
    zone(ALICE, "one.vm.detachsg", 0, 0, 0), zone(ALICE, "one.vm.attachsg", 0, 0, SSH)
    made = zone.instantiate(saved_by_ruby(zone))
    assert nics(made) == nics(zone.original())
    assert made.spec.vector("DISK")["TOTAL_IOPS_SEC"] == "50"


def test_opennebulas_client_saves_an_attached_group_but_not_the_uuid(zone):
    zone.launch(f"{DISK} {NIC} OS=[UUID={'7' * 32}, ARCH=x86_64]")
    zone(ALICE, "one.vm.attachsg", 0, 0, SSH)
    zone.admin("vm.attachsg", 0, 0, zone.admin("secgroup.allocate", text("NAME=private")))
    made = zone.instantiate(saved_by_ruby(zone))
    assert made.spec.vector("NIC")["SECURITY_GROUPS"] == f"{SSH}"
    assert made.spec.vector("OS")["ARCH"] == "x86_64"


def test_opennebulas_client_saves_the_groups_of_the_template(zone):
    zone.launch(f"{DISK} NIC=[NETWORK_ID=1, SECURITY_GROUPS={SSH}]")
    assert nics(zone.instantiate(saved_by_ruby(zone))) == nics(zone.original())


def test_a_copy_starts_without_a_group_that_its_user_may_not_use(zone, copy):
    zone.launch(f"{DISK} NIC=[NETWORK_ID=1, SECURITY_GROUPS=0]")
    zone.admin("vm.attachsg", 0, 0, zone.admin("secgroup.allocate", text("NAME=private")))
    assert copy().spec.vector("NIC")["SECURITY_GROUPS"] == "0"
    assert f"lacks security group {SSH + 1}" in zone.template(1).get("TEMPLATE_WARNING")


def test_a_saved_vm_keeps_an_empty_selection_of_disks(zone):
    zone.launch(f"{DISK} {DISK} BACKUP_CONFIG=[DISK_IDS=1]")
    zone.complete("detach", 1)
    assert zone.instantiate(zone.saved()).backups.disk_ids == ()


def test_a_vm_with_any_template_id_is_saved(zone):
    zone.boot(f"TEMPLATE_ID={'9' * 20}")
    assert "SAVED_TEMPLATE_ID" not in zone.template(zone.saved())


@pytest.mark.parametrize("vector", ["NIC", "NIC_DEFAULT"])
def test_restricting_security_groups_restricts_the_inherited_ones(zone, vector):
    zone.config = replace(zone.config, restricted_attributes={"VM": (f"{vector}/SECURITY_GROUPS",)})
    with pytest.raises(Failure, match="restricted attribute"):
        zone.vm(f"{vector}=[INHERITED_SECURITY_GROUPS=0]")


@pytest.mark.parametrize("item", ["FILTER_MAC_SPOOFING=NO", "OWN_LIMITS=OUTBOUND"])
def test_imitating_that_client_lifts_no_guard(zone, item):
    zone.launch(f"{DISK} {NIC}")
    template = zone(ALICE, "one.template.clone", 0, "copy", False)
    update = text(f"SAVED_TEMPLATE_ID=0 NIC=[NETWORK=front, {item}]")
    with pytest.raises(Failure, match="restricted attribute"):
        zone(ALICE, "one.template.update", template, update, 1)


def test_groups_and_filters_of_an_alias_are_reported_as_without_effect(zone):
    alias = "NIC_ALIAS=[NETWORK_ID=1, PARENT=NIC0]"
    zone.launch(f"{DISK} {NIC} {alias}")
    assert not zone.shown(".//TEMPLATE_WARNING")
    zone.admin("vn.update", 1, text(f"SECURITY_GROUPS={SSH}"), 1)
    zone.complete("attachnic", alias)
    assert "SECURITY_GROUPS 100 of alias 2 do not apply" in zone.shown(".//TEMPLATE_WARNING")[0]
    zone.admin("vn.update", 0, TemplateArgument.parse("FILTER_MAC_SPOOFING=NO"), 1)
    other = zone.vm(f"NIC=[NETWORK_ID=0] {alias}").template.get("TEMPLATE_WARNING")
    assert "SECURITY_GROUPS 100 of alias 1" in other
    assert "FILTER_MAC_SPOOFING of alias 1 does not apply" in other


@pytest.mark.parametrize(("version", "machine"), [("2", "pc"), ("3", "q35")])
def test_a_copy_of_a_uefi_guest_has_its_machine(zone, copy, version, machine):
    zone.launch(f"{DISK} OS=[FIRMWARE=UEFI]")
    hardware.set_item(vm := zone.original(), "OS", "HARDWARE_VERSION", version)
    zone.write([vm.update()])
    assert hardware.machine_type(copy()) == machine
