"""Attributes of resources other than VMs are read as meant, or refused by name if they must be."""

import pytest
from lxml import etree

from oned.model.accounts import preferences
from oned.model.accounts.groups import Group
from oned.model.accounts.quotas import USERS
from oned.model.accounts.users import User, stored_password
from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.clusters import Cluster
from oned.resources.datastores import Datastore
from oned.resources.hosts import Host
from oned.resources.images import Image
from oned.resources.networks import Network
from oned.template import Template
from tests.oned.resources.support import storage_zone
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.inventory import LAN
from tests.oned.resources.support.storage_zone import BOB

OBJECTS = {
    "vn": (Network, 0),
    "image": (Image, 0),
    "datastore": (Datastore, 1),
    "host": (Host, 0),
    "cluster": (Cluster, 0),
    "user": (User, ALICE.uid),
    "group": (Group, 1),
}


def load(zone, noun):
    model, oid = OBJECTS[noun]
    return model.load(zone, oid)


def send(zone, method, text, *more, caller=ONEADMIN):
    noun = method.partition(".")[0]
    zone(caller, f"one.{method}", OBJECTS[noun][1], TemplateArgument.parse(text), *more)
    return load(zone, noun)


def store_unchecked(zone, noun, text):
    found = load(zone, noun)
    found.template.merge(Template.parse(text))
    zone.write([found.update()])
    return found


@pytest.mark.parametrize(
    ("noun", "text", "reason"),
    [
        ("vn", "IPAM_MAD=corporate", "IPAM_MAD other than internal is not supported"),
        ("vn", "FILTER_IP_SPOFING=YES", "Did you mean FILTER_IP_SPOOFING"),
        ("image", "PERSISTANT=YES", "Did you mean PERSISTENT"),
        ("image", "PERSISTENT=true", "oneimage persistent 0"),
        ("image", "FROM_APP=alpine", "must be an integer"),
        ("datastore", "LIMIT_MB=much", "LIMIT_MB must be"),
        ("host", "FENCE_AGENT=/bin/sh", "FENCE_AGENT must be"),
        ("host", "DISK=[TOTAL_IOPS_SEC_MAX=9]", "needs TOTAL_IOPS_SEC"),
    ],
)
def test_only_new_values_are_refused(inventory, noun, text, reason):
    with pytest.raises(Failure, match=reason):
        send(inventory, f"{noun}.update", text, 1)
    whole = store_unchecked(inventory, noun, text).template.to_text()
    assert send(inventory, f"{noun}.update", f"{whole}\nNOTE=a", 0).template.get("NOTE") == "a"
    assert send(inventory, f"{noun}.update", "NOTE=b", 1).template.get("NOTE") == "b"


@pytest.mark.parametrize(
    ("noun", "text"),
    [
        ("vn", 'NETWORK_MASK=/22 FILTER_IP_SPOOFING=false IPAM_MAD=internal GATEWAY2=x DNS=""'),
        ("image", "DEV_PREFIX=VD READONLY=false TYPE=os PERSISTENT=no"),
        ("datastore", "DATASTORE_CAPACITY_CHECK=true NO_DECOMPRESS=false LIMIT_TRANSFER_BW=0"),
        ("host", "RESERVED_MEM=2G DISK=ssd PIN_POLICY=none EMULATOR=/bin/qemu"),
        ("vn", "PLAN_ID=7 LAN_ID=3 GATEWAY_B=x"),
        ("user", 'VM_USE_OPERATIONS="reboot,hold" UMASK=0177'),
    ],
)
def test_harmless_values_come_back_as_sent(inventory, noun, text):
    stored = send(inventory, f"{noun}.update", text, 1).template
    for name, value, _ in Template.parse(text):
        assert stored.values(name) == [value]
    assert "TEMPLATE_WARNING" not in stored


@pytest.mark.parametrize("how", [0, 1])
def test_repeating_a_networks_definition_changes_nothing(inventory, how):
    inventory.vm("NIC=[NETWORK_ID=0]")
    before = load(inventory, "vn").body()
    assert send(inventory, "vn.update", LAN, how).body() == before
    assert send(inventory, "vn.update", LAN.replace("SIZE=4", "SIZE=5"), how).body() == before


@pytest.mark.parametrize("subnet", ["NETWORK_MASK=/22", "NETWORK_ADDRESS=10.1.0.0/22"])
def test_guests_get_network_settings_in_the_form_that_they_read(inventory, subnet):
    oid = inventory.network(
        f'NAME=b VN_MAD=Bridge {subnet} GATEWAY=“10.1.1.1” DNS="10.1.1.2,10.1.1.3"'
        " AR=[TYPE=ip4, IP='10.1.1.9', SIZE=1]"
    )
    spec = inventory.vm(f"NIC=[NETWORK_ID={oid}] CONTEXT=[NETWORK=YES]").spec
    settings = [spec.vector("CONTEXT")[f"ETH0_{key}"] for key in ("MASK", "GATEWAY", "DNS")]
    assert settings == ["255.255.252.0", "10.1.1.1", "10.1.1.2 10.1.1.3"]
    assert spec.vector("NIC")["VN_MAD"] == "bridge"


def test_one_call_updates_several_ranges(inventory):
    send(inventory, "vn.add_ar", "AR=[TYPE=ETHER, SIZE=1]")
    network = send(inventory, "vn.update_ar", "AR=[AR_ID=0, SIZE=7] AR=[AR_ID=1, SIZE=8]")
    assert [each.size for each in network.ranges] == [7, 8]


def test_releasing_a_vms_address_changes_nothing(inventory):
    vm = inventory.vm("NIC=[NETWORK_ID=0]")
    send(inventory, "vn.release", "LEASES=[IP=10.0.0.10]")
    assert f"<VM>{vm.oid}</VM>" in inventory(ONEADMIN, "one.vn.info", 0, False)


@pytest.mark.parametrize(
    "theirs",
    [
        "BRIDGE=br0 AR=[TYPE=IP4, IP=10.0.0.20, MAC=04:00:00:00:00:00, SIZE=5]",
        "AR=[TYPE=ETHER, MAC=02:00:0a:00:00:14, SIZE=5, BRIDGE=br0]",
    ],
)
def test_a_tenant_cannot_grow_a_range_into_another_network(inventory, theirs):
    def resize(size, caller=ALICE):
        text = f"AR=[AR_ID=0, SIZE={size}]"
        return send(inventory, "vn.update_ar", text, caller=caller).ranges[0].size

    inventory.network(f"NAME=theirs VN_MAD=bridge {theirs}")
    inventory.network("NAME=apart VN_MAD=bridge BRIDGE=br01 AR=[TYPE=IP4, IP=10.0.0.1, SIZE=99]")
    inventory(ONEADMIN, "one.vn.chown", 0, ALICE.uid, -1)
    assert resize(10) == 10
    with pytest.raises(Failure, match="would overlap virtual network 1 on bridge br0"):
        resize(11)
    assert [resize(15, ONEADMIN), resize(16), resize(12)] == [15, 16, 12]


@pytest.mark.parametrize("yes", ["“YES”", "'YES'", '"YES "', "true", "1"])
def test_an_image_is_created_as_meant(inventory, yes):
    text = f'SIZE="2 GB" PERSISTENT={yes} READONLY={yes} DEV_PREFIX=VD FORMAT=QCOW2 FS=XFS'
    oid = storage_zone.ready(inventory, text)
    disk = storage_zone.acquire(inventory, 9, IMAGE_ID=str(oid))
    found = [disk[key] for key in ("SIZE", "SAVE", "READONLY", "DEV_PREFIX", "FORMAT")]
    assert found == ["2048", "YES", "YES", "vd", "qcow2"]
    assert Image.load(inventory, oid).fs == "xfs"


def test_an_image_names_the_values_that_had_no_effect(inventory):
    image = Image.load(inventory, inventory.image("NAME=a TYPE=CDROM PERSISTENT=1 SIZE=9G FS=ext4"))
    for name in ("PERSISTENT", "SIZE", "FS"):
        assert f"{name} has no effect" in image.template.get("WARNING")


@pytest.mark.parametrize(
    ("url", "shown"),
    [
        ("http://me:SECRET@files.example/a", "http://files.example/a"),
        ("https://SECRET@files.example:8/a#SECRET", "https://files.example:8/a"),
        ("https://files.example/a?user=a@b&signature=SECRET", "https://files.example/a"),
        ("http://me:SECRET/SECRET@files.example/a", "http://***"),
    ],
)
def test_only_its_author_sees_the_secret_in_a_url(inventory, url, shown):
    def path(caller):
        return etree.fromstring(inventory(caller, "one.image.info", oid, False)).findtext("PATH")

    oid = storage_zone.allocate(inventory, f'PATH="{url}"')
    assert storage_zone.open_order(inventory, oid).order["work"]["origin"]["path"] == url
    inventory.imported(oid)
    inventory(ALICE, "one.image.chmod", oid, -1, -1, -1, 1, *[-1] * 5)
    image = Image.load(inventory, oid)
    image.template.set("PATH", url)  # A stored template may have it.
    inventory.write([image.update()])
    assert [path(ALICE), path(BOB), path(ONEADMIN)] == [url, shown, shown]
    listing = inventory(BOB, "one.imagepool.info", -2, -1, -1)
    listed = listing.show(inventory.rows(*listing.chosen.objects()))
    assert (listed.count(shown), listed.count("SECRET")) == (2, 0)
    vm = inventory.vm(f'DISK=[IMAGE_ID={oid}] CONTEXT=[A="$IMAGE[PATH]"]', BOB)
    assert vm.spec.vector("CONTEXT")["A"] == shown
    clone = inventory(BOB, "one.image.clone", oid, "copy", -1)
    assert "SECRET" not in inventory(BOB, "one.image.info", clone, False)
    inventory(ONEADMIN, "one.image.chown", oid, BOB.uid, -1)
    assert path(BOB) == shown


@pytest.mark.parametrize("limit", ["IMAGES=3", "SIZE=768"])
def test_no_host_is_asked_for_a_user_over_quota(inventory, limit):
    send(inventory, "user.quota", f"DATASTORE=[ID=1, {limit}]")
    inventory.asked.clear()
    for text in ("PATH=http://files.example/a", "SIZE=1"):
        with pytest.raises(Failure, match="limit of"):
            storage_zone.allocate(inventory, text)
    with pytest.raises(Failure, match="limit of"):
        inventory(ALICE, "one.image.clone", 0, "copy", -1)
    assert inventory.asked == []


def test_the_guards_of_a_datastore_work_as_meant(inventory):
    text = 'LIMIT_MB=1G DATASTORE_CAPACITY_CHECK=true RESTRICTED_DIRS="/srv, /opt" TM_MAD=SSH'
    assert send(inventory, "datastore.update", text, 1).template.get("LIMIT_MB") == "1024"
    order = storage_zone.open_order(inventory, inventory.image("NAME=a")).order
    assert order["work"]["origin"]["restricted_dirs"] == ["/srv", "/opt"]
    with pytest.raises(Failure, match="Not enough space"):
        storage_zone.allocate(inventory, "SIZE=1025")
    send(inventory, "datastore.update", "DATASTORE_CAPACITY_CHECK=false", 1)
    assert Image.load(inventory, storage_zone.allocate(inventory, "SIZE=1025")).size == 1025


@pytest.mark.parametrize(
    ("noun", "text"),
    [
        ("datastore", "BASE_PATH=/mnt/images"),
        ("datastore", "NO_DECOMPRESS=true"),
        ("datastore", "VEEAM_DS=YES"),
        ("datastore", 'QCOW2_OPTIONS="-o compat=1.1"'),
        ("host", "DISK=[DRIVER=raw]"),
        ("host", "RAW=[DATA=x]"),
        ("cluster", "FEATURES=[RAS=yes]"),
        ("cluster", "ONE_DRS=[PREDICTIVE=0.2]"),
        ("host", "ONE_DRS=[POLICY=pack]"),
        ("vn", "GATEWAYS=two"),
    ],
)
def test_a_harmless_attribute_without_effect_has_a_warning(inventory, noun, text):
    name, before = text.partition("=")[0], load(inventory, noun).template
    warning = send(inventory, f"{noun}.update", text, 1).template.get("TEMPLATE_WARNING")
    assert warning.startswith(f"{name} ")
    assert "has no effect" in warning
    before.set("TEMPLATE_WARNING", warning)
    assert "TEMPLATE_WARNING" not in send(inventory, f"{noun}.update", before.to_text(), 0).template


def test_a_host_reserves_sizes_with_units(inventory):
    host = store_unchecked(inventory, "host", "RESERVED_CPU=50.5")
    host.share.update(TOTAL_CPU=800, TOTAL_MEM=8 << 20)
    inventory.write([host.update()])
    host = send(inventory, "host.update", "RESERVED_MEM=2G VM_MAD=KVM", 1)
    assert (host.share["MAX_CPU"], host.share["MAX_MEM"], host.vm_mad) == (750, 6 << 20, "kvm")


def test_a_host_is_renamed_only_to_a_host_name(inventory):
    for name in ("-node", "two words", "x"):
        with pytest.raises(Failure, match="Invalid HOSTNAME"):
            inventory(ONEADMIN, "one.host.rename", 0, name)


def test_a_users_settings_work_as_meant(inventory):
    text = """VM_ADMIN_OPERATIONS="hold; terminate"
        OPENNEBULA=[DEFAULT_IMAGE_PERSISTENT_NEW=true, API_LIST_ORDER=asc]"""
    assert preferences.list_order(send(inventory, "user.update", text, 1).template) == "ASC"
    assert Image.load(inventory, storage_zone.allocate(inventory)).persistent
    with pytest.raises(Failure, match="ADMIN VM"):
        inventory(ALICE, "one.vm.action", "hold", inventory.vm().oid)


def test_a_user_with_an_unsupported_driver_is_marked(known):
    oid = known(ONEADMIN, "one.user.allocate", "ann", "a-secret", "x509", ())
    assert "not supported yet" in User.load(known, oid).template.get("AUTH_WARNING")
    known(ONEADMIN, "one.user.chauth", oid, "Core", "a-secret")
    user = User.load(known, oid)
    assert (user.driver, user.password) == ("core", stored_password("core", "a-secret"))
    assert "AUTH_WARNING" not in user.template


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("VM=[MEMROY=1]", "Did you mean MEMORY"),
        ("VM=[CPU=-0.5]", "CPU must be"),
        ("NETWORK=[ID=lan, LEASES=1]", "ID must be"),
    ],
)
def test_a_quota_that_would_not_hold_is_refused(known, text, reason):
    with pytest.raises(Failure, match=reason):
        known(ONEADMIN, "one.group.quota", 1, TemplateArgument.parse(text))


def test_quotas_are_exact_and_can_be_sent_back(inventory):
    text = "VM=[CPU=0.125, MEMORY=2G, VMS=4.00, VMS_USED=3, RUNNING_CPU=.5, OLD=-1]"
    send(inventory, "user.quota", text)
    quotas = USERS.load(inventory, ALICE.uid)
    limits = quotas.limits["VM"][""]
    found = [limits[name] for name in ("CPU", "MEMORY", "VMS", "RUNNING_CPU")]
    assert found == ["0.125", "2048", "4", "0.50"]
    limits["VMS"] = "2.50"  # A stored quota may have a fraction.
    inventory.write([USERS.table.update(USERS.row(ALICE.uid, quotas))])
    shown = etree.fromstring(inventory(ALICE, "one.user.info", -1, False)).find("VM_QUOTA")
    send(inventory, "user.quota", etree.tostring(shown).decode())
    assert USERS.load(inventory, ALICE.uid) == quotas


def test_other_misshapen_input_is_refused(known):
    for method, *arguments, reason in (
        ("group.vlan", 1, TemplateArgument.parse("RULES=[ID=1, SCOPE=ANY]"), "Did you mean RULE"),
        (
            "zone.addserver",
            0,
            TemplateArgument.parse("SERVER=[NAME=a] SERVER=[NAME=b]"),
            "Only one SERVER",
        ),
    ):
        with pytest.raises(Failure, match=reason):
            known(ONEADMIN, f"one.{method}", *arguments)
