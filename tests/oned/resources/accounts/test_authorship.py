"""Text keeps its author: a copy, an export or a new owner changes nobody's rights."""

from base64 import b64encode
from contextlib import closing
from dataclasses import replace

import pytest
from lxml import etree

from oned.model.access.acl import ObjectType
from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common.authorship import AUTHORS
from oned.resources.markets.model import App
from oned.resources.templates.vm_templates import VmTemplate
from oned.resources.vms.model import Vm
from oned.template import Template
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.inventory import CAPACITY, Inventory

text = TemplateArgument.parse
KERNEL = "OS=[KERNEL=/boot/k]"
INPUT = 'USER_INPUTS=[EMULATOR="M|fixed|| |/usr/bin/x"]'
SHOP = "NAME=shop MARKET_MAD=http BASE_URL=http://127.0.0.1:8/ PUBLIC_DIR=/srv"
LAB = "NIC=[NETWORK_ID=0, FILTER_IP_SPOOFING=NO]"


class Zone(Inventory):
    """With a second network, and a marketplace in which alice may publish."""

    def __init__(self, **options):
        super().__init__(**options)
        self.network("NAME=front VN_MAD=fw BRIDGE=br1 AR=[TYPE=IP4, IP=192.0.2.10, SIZE=4]")
        self(ONEADMIN, "one.acl.addrule", "200000001", "10000400000000", "8", "")
        self.shop = self(ONEADMIN, "one.market.allocate", text(SHOP))

    def template(self, more, caller=ONEADMIN):
        oid = self(caller, "one.template.allocate", text(f"NAME=t {CAPACITY} {more}"))
        self(caller, "one.template.chmod", oid, 1, 1, 0, 0, 0, 0, 1, 0, 0, False)
        return oid

    def instantiate(self, oid, caller, extra="", *, persistent=False):
        made = self(caller, "one.template.instantiate", oid, "", True, text(extra), persistent)
        return Vm.load(self, made)

    def publish(self, more, caller, attributes=""):
        given = f'NAME=app TYPE=VMTEMPLATE ORIGIN_ID=-1 APPTEMPLATE64="{encoded(more)}"'
        return self(caller, "one.marketapp.allocate", text(f"{given} {attributes}"), self.shop)

    def export(self, app, more, caller):
        return self(caller, "one.template.allocate", text(f"NAME=e {CAPACITY} {more}"), app)


def encoded(more):
    return b64encode(f"{CAPACITY} {more}".encode()).decode()


@pytest.fixture
def zone():
    with closing(Zone()) as made:
        yield made


def clone(zone, oid, to):
    return zone(to, "one.template.clone", oid, "copy", False)


def chown(zone, oid, to):
    return zone(ONEADMIN, "one.template.chown", oid, to.uid, to.gid)


def persist(zone, oid, to):
    return int(zone.instantiate(oid, to, persistent=True).spec.get("TEMPLATE_ID"))


@pytest.mark.parametrize("way", [clone, chown, persist])
def test_an_administrators_text_stays_in_force_for_a_tenant(zone, way):
    copy = way(zone, zone.template(f"{KERNEL} CPU_COST=5 {LAB}"), ALICE)
    zone(ALICE, "one.template.update", copy, text(f"{CAPACITY} {KERNEL} {LAB} NOTE=mine"), 0)
    vm = zone.instantiate(copy, ALICE)
    assert (vm.spec.vector("OS")["KERNEL"], float(vm.spec.get("CPU_COST"))) == ("/boot/k", 5)
    for change in ("OS=[KERNEL=/etc/shadow]", "OS=[INITRD=/boot/k]", "CPU_COST=0", "AS_UID=3"):
        with pytest.raises(Failure, match="restricted attribute"):
            zone(ALICE, "one.template.update", copy, text(change), 1)


@pytest.mark.parametrize("way", [clone, chown])
def test_a_tenants_text_stays_suspect_for_an_administrator(zone, way):
    copy = way(zone, zone.template(KERNEL, ALICE), ONEADMIN)
    zone(ONEADMIN, "one.template.update", copy, text("NOTE=looked"), 1)
    for each in (copy, zone(ONEADMIN, "one.template.clone", copy, "again", False)):
        with pytest.raises(Failure, match="OS/KERNEL needs a template in which an administrator"):
            zone.instantiate(each, ONEADMIN)
    zone(ONEADMIN, "one.template.update", copy, text("OS=[KERNEL=/boot/own]"), 1)
    assert zone.instantiate(copy, ONEADMIN).spec.vector("OS")["KERNEL"] == "/boot/own"


def test_a_persistent_copy_takes_no_path_from_extra_attributes(zone):
    with pytest.raises(Failure, match="restricted attribute OS/KERNEL"):
        zone.instantiate(zone.template(""), ALICE, KERNEL, persistent=True)


@pytest.mark.parametrize("way", [clone, chown])
def test_stored_user_inputs_without_an_author_set_nothing_for_an_administrator(zone, way):
    oid = zone.template("", ALICE)
    with zone.draft() as draft:
        draft.edit(VmTemplate, oid).template.merge(Template.parse(INPUT))
    with pytest.raises(Failure, match="A user wrote USER_INPUTS/EMULATOR"):
        zone.instantiate(way(zone, oid, ONEADMIN), ONEADMIN, "EMULATOR=/usr/bin/x")


@pytest.mark.parametrize(("noun", "more"), [("template", CAPACITY), ("vntemplate", "")])
def test_a_tenants_choice_of_owner_does_not_act_through_a_clone(zone, noun, more):
    oid = zone(ONEADMIN, f"one.{noun}.allocate", text(f"NAME=t VN_MAD=bridge {more}"))
    zone(ONEADMIN, f"one.{noun}.chown", oid, ALICE.uid, ALICE.gid)
    zone(ALICE, f"one.{noun}.update", oid, text("AS_UID=2"), 1)
    is_vm = noun == "template"
    copy = zone(ONEADMIN, f"one.{noun}.clone", oid, "copy", *[False] * is_vm)
    rest = (True, text(""), False) if is_vm else (text(""),)
    with pytest.raises(Failure, match="AS_UID is in a template that a user wrote"):
        zone(ONEADMIN, f"one.{noun}.instantiate", copy, "", *rest)


def test_a_row_lasts_only_while_the_owner_would_mislead(zone):
    oid = chown(zone, zone.template(KERNEL), ALICE)
    assert len(AUTHORS.find(zone)) == 1
    chown(zone, oid, ONEADMIN)
    assert not AUTHORS.find(zone)
    zone(ALICE, "one.template.delete", clone(zone, oid, ALICE), False)
    assert not AUTHORS.find(zone)


@pytest.mark.parametrize(
    "item", ["FILTER_IP_SPOOFING=NO", "INBOUND_AVG_BW=9000", "MAC=02:00:0a:00:00:0b"]
)
def test_an_exemption_stays_on_its_network(zone, item):
    oid = zone.template(f"NIC=[NETWORK=lan, NETWORK_UNAME=oneadmin, {item}]")
    own = clone(zone, oid, ALICE)
    for network in ("NETWORK_ID=1", 'NETWORK_MODE=auto, SCHED_REQUIREMENTS="ID=1"'):
        moved = f"NIC=[{network}, {item}]"
        with pytest.raises(Failure, match="restricted attribute NIC/"):
            zone.instantiate(oid, ALICE, moved)
        with pytest.raises(Failure, match="restricted attribute NIC/"):
            zone(ALICE, "one.template.update", own, text(moved), 1)
    zone.instantiate(oid, ALICE, f"NIC=[NETWORK_ID=1] NIC=[NETWORK_ID=0, MODEL=e1000, {item}]")


def test_a_filter_that_is_on_may_move(zone):
    oid = zone.template("NIC=[NETWORK_ID=0, FILTER_IP_SPOOFING=YES]")
    vm = zone.instantiate(oid, ALICE, "NIC=[NETWORK_ID=1, FILTER_IP_SPOOFING=YES]")
    assert vm.spec.vector("NIC")["FILTER_IP_SPOOFING"] == "YES"


def test_a_tenant_clones_a_network_template_but_cannot_recombine_it(zone):
    zone(ONEADMIN, "one.acl.addrule", "200000001", f"{ObjectType.VNTEMPLATE | 1 << 34:x}", "8", "")
    ranges = "AR=[TYPE=ETHER, SIZE=1, BRIDGE=a] AR=[TYPE=ETHER, SIZE=1, FILTER_IP_SPOOFING=NO]"
    given = text(f"NAME=t VN_MAD=802.1Q PHYDEV=eth0 VLAN_ID=7 {ranges}")
    oid = zone(ONEADMIN, "one.vntemplate.allocate", given)
    zone(ONEADMIN, "one.vntemplate.chmod", oid, 1, 1, 0, 0, 0, 0, 1, 0, 0)
    copy = zone(ALICE, "one.vntemplate.clone", oid, "mine")
    joined = "AR=[TYPE=ETHER, SIZE=1, BRIDGE=a, FILTER_IP_SPOOFING=NO] AR=[TYPE=ETHER, SIZE=1]"
    for change in ("PHYDEV=eth1", "VLAN_ID=8", joined):
        with pytest.raises(Failure, match=r"restricted attribute|Only group oneadmin"):
            zone(ALICE, "one.vntemplate.update", copy, text(change), 1)


@pytest.mark.parametrize(
    ("noun", "prefix", "arguments"),
    [
        ("vm", "VM", (text(CAPACITY), True)),
        ("template", "VM", (text("NAME=new"),)),
        ("document", "DOCUMENT", (text("NAME=new"), 0)),
        ("image", "IMAGE", (text("NAME=new TYPE=DATABLOCK SIZE=1"), 1, False)),
        ("vn", "VNET", (text("NAME=new VN_MAD=bridge"), -1)),
        ("vntemplate", "VNET", (text("NAME=new VN_MAD=bridge"),)),
        ("datastore", "DATASTORE", (text("NAME=new DS_MAD=dummy TM_MAD=dummy"), -1)),
        ("market", "MARKETPLACE", (text(SHOP.replace("shop", "new")),)),
        ("user", "USER", None),
    ],
)
def test_a_replacing_update_keeps_the_restricted_attributes(zone, noun, prefix, arguments):
    lists = zone.config.restricted_attributes
    lists = lists | {prefix: (*lists.get(prefix, ()), "TIER")}
    zone.config = replace(zone.config, restricted_attributes=lists)
    oid = zone(ONEADMIN, f"one.{noun}.allocate", *arguments) if arguments else ALICE.uid
    zone(ONEADMIN, f"one.{noun}.update", oid, text("TIER=gold"), 1)
    if arguments:
        zone(ONEADMIN, f"one.{noun}.chown", oid, ALICE.uid, ALICE.gid)
    own = SHOP if noun == "market" else ""
    zone(ALICE, f"one.{noun}.update", oid, text(f"{own} NOTE=hello"), 0)
    flags = [False] * (2 if noun == "template" else 1)
    body = etree.fromstring(zone(ALICE, f"one.{noun}.info", oid, *flags))
    assert (body.findtext("*/TIER"), body.findtext("*/NOTE")) == ("gold", "hello")
    with pytest.raises(Failure, match="restricted attribute"):
        zone(ALICE, f"one.{noun}.update", oid, text(f"{own} TIER=free"), 0)
    if noun == "document":
        assert "gold" in zone(
            ALICE, "one.document.info", zone(ALICE, "one.document.clone", oid, "c"), False
        )


PRIVILEGED = [KERNEL, INPUT, "CPU_COST=0", "AS_UID=3", LAB, 'RAW=[DATA="<devices/>"]']


@pytest.mark.parametrize("more", PRIVILEGED)
def test_a_tenant_cannot_put_privileged_values_into_an_app(zone, more):
    with pytest.raises(Failure, match="restricted attribute"):
        zone.publish(more, ALICE)
    app = zone.publish("", ALICE)
    for change in (f'APPTEMPLATE64="{encoded(more)}"', "DISK=[APP=a, TOTAL_IOPS_SEC=0]"):
        with pytest.raises(Failure, match="restricted attribute"):
            zone(ALICE, "one.marketapp.update", app, text(change), 1)


def test_a_tenant_hides_nothing_in_the_template_of_an_image_app(zone):
    plain, kernel = (f'VMTEMPLATE64="{encoded(it)}"' for it in ("", KERNEL))
    for texts in (kernel, f"{plain} {kernel}"):
        with pytest.raises(Failure, match=r"OS/KERNEL|VMTEMPLATE64"):
            zone(ALICE, "one.marketapp.allocate", text(f"NAME=a ORIGIN_ID=0 {texts}"), zone.shop)


@pytest.mark.parametrize("more", PRIVILEGED)
def test_a_tenants_stored_app_with_privileged_settings_is_not_exported_even_after_chown(zone, more):
    app = zone.publish("", ALICE)
    with zone.draft() as draft:
        draft.edit(App, app).apptemplate64 = encoded(more)
    for _ in range(2):
        with pytest.raises(Failure, match="which no administrator wrote"):
            zone.export(app, more, ONEADMIN)
        zone(ONEADMIN, "one.marketapp.chown", app, 0, 0)


def test_an_administrators_values_survive_a_tenants_publishing_and_export(zone):
    more = f"{KERNEL} CPU_COST=5 {LAB}"
    own = clone(zone, zone.template(more), ALICE)
    with pytest.raises(Failure, match="restricted attribute NIC/FILTER_IP_SPOOFING"):
        zone.publish(more.replace("ID=0", "ID=1"), ALICE, f"FROM_TEMPLATE={own}")
    app = zone.publish(more, ALICE, f"FROM_TEMPLATE={own}")
    for other in ("CPU_COST=0", LAB.replace("ID=0", "ID=1")):
        with pytest.raises(Failure, match="restricted attribute"):
            zone.export(app, other, ALICE)
    vm = zone.instantiate(zone.export(app, more, ALICE), ALICE)
    assert (vm.spec.vector("OS")["KERNEL"], float(vm.spec.get("CPU_COST"))) == ("/boot/k", 5)


def test_an_administrator_does_not_publish_a_tenants_path(zone):
    oid = zone.template(KERNEL, ALICE)
    with pytest.raises(Failure, match="OS/KERNEL of template 0 cannot be published"):
        zone.publish(KERNEL, ONEADMIN, f"FROM_TEMPLATE={oid}")


def test_the_extended_info_has_what_forms_need_and_can_be_sent_back(zone):
    zone(ALICE, "one.image.update", 0, text("DEV_PREFIX=vd"), 1)
    devices = "DISK=[TYPE=swap, SIZE=1] DISK=[IMAGE_ID=0, SIZE=300]"
    oid = zone.template(f"{devices} NIC=[NETWORK=lan, NETWORK_UID=0, INBOUND_AVG_BW=9]")
    shown = VmTemplate.parse(zone(ALICE, "one.template.info", oid, True, False)).template
    keys = ("DISK_ID", "TYPE", "SIZE", "ORIGINAL_SIZE", "DEV_PREFIX", "FORMAT")
    assert [shown.vectors("DISK")[1][it] for it in keys] == [
        "1",
        "FILE",
        "300",
        "256",
        "vd",
        "qcow2",
    ]
    assert shown.vector("NIC")["NETWORK_ID"] == "0"
    assert zone.instantiate(oid, ALICE, shown.to_text()).spec.vectors("DISK")[1]["SIZE"] == "300"
