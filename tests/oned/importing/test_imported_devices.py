"""Imported NICs and disks keep their effect, or the import names the difference.

``recorded`` has a database with made-up contents that OpenNebula 6.10.5 wrote on dummy drivers, its
key, and the NICs and disks with which that daemon answered ``info``.
"""

import json
import lzma
from pathlib import Path

import pytest
from lxml import etree

from lab.opennebula import Database
from oned.importing.steps import vm_devices
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.networks import updates
from oned.resources.reactions import results
from oned.resources.secgroups.model import PORTS
from oned.resources.vms.model import Vm
from oned.resources.vms.network import nic_links, nic_requests
from oned.resources.vms.operations import network_update
from tests.oned.importing.disks import activated, edit, next_boot, open_orders, spec_of

RECORDED = Path(__file__).parent / "recorded"
BOOKKEEPING = {
    "NETWORK_VERSION",
    "OWN_LIMITS",
    *("OWN_SECURITY_GROUPS", "INHERITED_SETTINGS"),
    "OWN_LINK",
    "VROUTER_AR_ID",
    "VROUTER_NIC_ID",
    "RBD_NAME",
    "ORIGINAL_NEXT_SNAPSHOT",
}


def finish_orders(zone):
    details = {"definition": [], "thin": [], "reserved": {}}
    for name, order in open_orders(zone).items():
        if name.startswith("vm-"):
            zone.decide(results.finish, order, {"outcome": "done", "details": details})


def running(zone):
    activated(zone)
    finish_orders(zone)
    return zone


def update(zone, *changes, network=0):
    for change in changes:
        zone.call("vn.update", network, TemplateArgument.parse(change), 1)
    for mark in updates.MARKS.find(zone.database):
        zone.decide(network_update.visit, mark.network_id, mark.vm_id)
    finish_orders(zone)
    # The recorded guests lack a search domain that their network got after they had booted.
    assert {mark.status for mark in updates.MARKS.find(zone.database)} <= {updates.REGROUP}


def devices(zone, name="NIC", noun="vm", oid=0):
    nodes = zone.info(noun, oid).iterfind(f"TEMPLATE/{name}")
    return [{item.tag: item.text or "" for item in node} for node in nodes]


def cloud_with(nic, vn_mad="ovswitch", state="RUNNING", **network):
    cloud = Database("6.10")
    cloud.objects["DATASTORE"][1]["TEMPLATE"]["BRIDGE_LIST"] = "store"
    cloud.network("lan", vn_mad=vn_mad)
    stored = cloud.objects["VNET"][0]
    stored["TEMPLATE"].update(network)
    stored.update({key: network[key] for key in ("VLAN_ID", "PHYDEV") if key in network})
    cloud.vm("web", host=cloud.host("node"), images=[cloud.image("os")], networks=[0], state=state)
    edit(spec_of(cloud)["NIC"][0], network | nic)
    return cloud


def test_a_cloud_of_6_10_answers_as_recorded_after_each_network_is_updated(imported):
    recorded = json.loads(lzma.decompress((RECORDED / "6.10.5.json.xz").read_bytes()))
    zone = imported(RECORDED / "6.10.5.sql.xz", one_key=recorded["one_key"])
    for datastore in (1, 105):
        zone.call("datastore.update", datastore, TemplateArgument.parse("BRIDGE_LIST = store"), 1)
    running(zone)
    for network in range(11):
        shown = etree.tostring(zone.info("vn", network).find("TEMPLATE"), encoding="unicode")
        zone.call("vn.update", network, TemplateArgument.parse(shown), 0)
        update(zone, "OUTBOUND_AVG_BW = 123", network=network)
    zone.check()
    assert zone.texts("secgroup", 0, "TEMPLATE/FORMER_DEFAULTS") == ["OPEN"]
    kept = str([zone.texts("vn", oid, "TEMPLATE/FORMER_DEFAULTS") for oid in range(11)])
    assert "DEFAULT_JOINS" in kept
    assert "UNFILTERED" in kept
    differences = []
    for subject, answers in recorded["devices"].items():
        noun, oid = subject.lower().split()
        notes = str([note for note in zone.findings("note") if note.startswith(f"{subject} ")])
        is_updated = noun == "vm" and zone.texts(noun, int(oid), "STATE") != ["6"]
        for name, expected in answers.items():
            for old, new in zip(expected, devices(zone, name, noun, int(oid)), strict=True):
                if is_updated and "NETWORK_ID" in old:
                    old["OUTBOUND_AVG_BW"] = "123"
                differences += [
                    (subject, name, key, old.get(key), new.get(key))
                    for key in {*old, *new} - BOOKKEEPING
                    if old.get(key) != new.get(key) and f"{key} = {new.get(key)}" not in notes
                ]
    assert differences == []
    assert "NICs, but a new VM has 8 at most" in str(zone.findings("note"))


def test_hosts_filter_no_more_of_a_cloud_of_6_10_than_opennebula_did(imported):
    recorded = json.loads(lzma.decompress((RECORDED / "6.10.5.json.xz").read_bytes()))
    zone = imported(RECORDED / "6.10.5.sql.xz", one_key=recorded["one_key"])
    ports = {}
    for row in PORTS.find(zone.database):
        ports |= json.loads(row.body)
    subjects = [it for name, it in recorded["devices"].items() if name.startswith("VM ")]
    nics = {nic.get("TARGET"): nic for it in subjects for nic in it.get("NIC", ())}
    assert ports
    for tap, port in ports.items():
        nic = nics[tap]
        assert nic["VN_MAD"] in {"fw", "802.1Q", "vxlan"}
        assert set(port["groups"]) == set(nic["SECURITY_GROUPS"].split(","))
        for items, key in (("macs", "FILTER_MAC_SPOOFING"), ("ips", "FILTER_IP_SPOOFING")):
            assert bool(port[items]) == (nic.get(key, "").upper() == "YES")
    rules = zone.info("secgroup", 0).xpath("TEMPLATE/RULE[PROTOCOL='ALL'][count(*)=2]/RULE_TYPE")
    assert sorted(it.text for it in rules) == ["INBOUND", "OUTBOUND"]


@pytest.mark.parametrize("is_earlier_import", [False, True])
@pytest.mark.parametrize("key", ["VLAN_ID", "VLAN_TAGGED_ID", "MTU"])
def test_an_own_value_stays_until_the_network_has_had_it(
    imported, monkeypatch, key, is_earlier_import
):
    if is_earlier_import:
        monkeypatch.setattr(vm_devices, "derive_nics", lambda *_: None)
    zone = running(imported(cloud_with({key: 1400})))
    for change in ("OVS_FILTERING = YES", f"{key} = 1300", f'{key} = ""', f"{key} = 1400"):
        update(zone, change)
        assert devices(zone)[0][key] == "1400"
    update(zone, f"{key} = 1200")
    assert devices(zone)[0][key] == "1200"


def test_inherited_values_follow_the_network_across_missed_updates(imported):
    forged = {"OWN_LINK": "VLAN_ID", "NETWORK_VERSION": 9}
    zone = running(imported(cloud_with({"VLAN_TAGGED_ID": 60, **forged}, VLAN_ID=30, MTU=1400)))
    update(zone, "VLAN_ID = 31", 'VLAN_ID = 32\nMTU = ""')
    (nic,) = devices(zone)
    assert (nic["VLAN_ID"], nic["VLAN_TAGGED_ID"], nic.get("MTU")) == ("32", "60", None)
    assert "VLAN_TAGGED_ID" in zone.decide(nic_requests.link_warnings, 0, nic)[0]


def test_an_own_mtu_yields_to_the_neighbours_on_its_bridge(imported):
    cloud = cloud_with({"MTU": 1400}, "802.1Q", VLAN_ID=30, PHYDEV="eth0", MTU=9000)
    update(zone := running(imported(cloud)), "INBOUND_AVG_BW = 5")
    assert nic_links.link(devices(zone)[0])["version"] < zone.decide(updates.version, 0)


@pytest.mark.parametrize(
    ("nic", "network", "finding"),
    [
        ({"VLAN_ID": 77}, {}, "keeps its own VLAN_ID = 77"),
        ({"VLAN_ID": "blue"}, {}, "VLAN_ID must be"),
        ({"MTU": None}, {"MTU": 9000}, "has no MTU, but MTU = 9000 after"),
        ({"MTU": 9000}, {}, "one value for the whole network"),
        ({"BRIDGE_CONF": "stp=on"}, {}, "BRIDGE_CONF is not supported"),
        ({"BRIDGE": "other"}, {}, "keeps BRIDGE = other"),
        ({"VN_MAD": "bridge"}, {"vn_mad": "fw"}, "keeps VN_MAD = bridge"),
        ({"VN_MAD": "802.1Q", "PHYDEV": "eth0"}, {}, "NIC 0 has no VLAN_ID"),
        ({"SECURITY_GROUPS": None}, {"vn_mad": "fw"}, "all its traffic is blocked"),
        ({"CVLANS": "5"}, {}, "CVLANS needs a VLAN_ID"),
        ({"FILTER": "clean-traffic"}, {}, "needs an IP and a Linux bridge"),
        ({"FILTER_MAC_SPOOFING": "YES"}, {}, "FILTER_MAC_SPOOFING = YES, which driver"),
        ({"INBOUND_PEAK_BW": 9}, {"INBOUND_AVG_BW": 5}, "INBOUND_AVG_BW = 5, which no longer"),
        ({"VLAN_ID": 7}, {"vn_mad": "802.1Q", "PHYDEV": "eth0", "VLAN_ID": 8}, "but VLAN_ID = 8"),
    ],
)
def test_a_difference_of_a_nic_is_named(imported, nic, network, finding):
    assert finding in str(imported(cloud_with(nic, **network)).findings("note", "unsupported"))


def test_a_difference_of_a_disk_is_named(imported):
    cloud = cloud_with({})
    edit(spec_of(cloud)["DISK"][0], {"IOTHREAD": 3, "SAVE": "YES"})
    notes = str(imported(cloud).findings("note"))
    assert "DISK 0 gets SAVE = NO instead of SAVE = YES" in notes
    assert "DISK 0: IOTHREAD = 3 needs" in notes


def test_a_routers_nic_becomes_a_valid_request_or_is_named(imported):
    cloud = cloud_with({}, VLAN_ID=30)
    nic = {"NIC_ID": 0, "NETWORK_ID": 0, "AR_ID": 0, "VLAN_ID": 30, "VLAN_TAGGED_ID": 60}
    network = cloud.objects["VNET"][0]
    owned = {
        key: network[key] for key in ("ID", "NAME", "UID", "GID", "UNAME", "GNAME", "PERMISSIONS")
    }
    cloud.objects["VROUTER"][0] = owned | {"VMS": {}, "TEMPLATE": {"NIC": [nic]}}
    zone = imported(cloud)
    assert "VLAN_ID" not in devices(zone, noun="vrouter")[0]
    assert "New VMs cannot get VLAN_TAGGED_ID = 60" in str(zone.findings("note"))


@pytest.mark.parametrize("own", [{}, {"FILTER": "clean-traffic"}])
def test_the_next_boot_has_the_former_settings_or_a_warning(imported, own):
    cloud = cloud_with(own, "fw")
    spec_of(cloud)["VCPU"] = 2
    nic = spec_of(cloud)["NIC"][0]
    former = f"""<domain><iothreads>1</iothreads><devices>
        <disk device='disk'><driver cache='none' io='native'/><target dev='vda'/></disk>
        <interface><mac address='{nic["MAC"]}'/><model type='virtio'/>
            <filterref filter='clean-traffic'/></interface>
        <video><model type='cirrus'/></video><input bus='ps2'/><sound model='ich6'/>
        <disk device='disk'><target dev='vdz'/></disk>
    </devices></domain>"""
    activated(zone := imported(cloud))
    domain = next_boot(zone, definition=[former])
    driver = domain.find("devices/disk/driver")
    assert [*map(driver.get, ("cache", "io", "discard"))] == ["none", "native", "ignore"]
    assert domain.xpath("//filterref[@filter='clean-traffic']/parameter/@value") == [nic["IP"]]
    assert domain.find("devices/interface/driver") is None
    assert domain.xpath("iothreads/text() | devices/video/model/@type") == ["1", "cirrus"]
    assert "lacks these devices: sound." in Vm.load(zone.database, 0).template.get(
        "TEMPLATE_WARNING"
    )


@pytest.mark.parametrize("state", ["RUNNING", "UNDEPLOYED"])
@pytest.mark.parametrize(
    ("nic", "network"),
    [
        ({}, {"VLAN_TAGGED_ID": "60, 61", "CONF": "keep_empty_bridge=true", "MTU": 0}),
        ({"INBOUND_AVG_BW": None}, {"INBOUND_AVG_BW": 5}),
        ({"INBOUND_AVG_BW": 0}, {"INBOUND_AVG_BW": 5}),
        ({}, {"VLAN_ID": "", "PHYDEV": "", "OUTER_VLAN_ID": ""}),
        ({"SECURITY_GROUPS": "0,7,8", "MODEL": "E1000"}, {}),
        ({"SECURITY_GROUPS": ""}, {"vn_mad": "fw"}),
        ({"VN_MAD": "802.1Q", "PHYDEV": "eth0", "VLAN_ID": 7}, {"vn_mad": "bridge"}),
        ({"AR_ID": 5}, {}),
    ],
)
def test_what_later_changes_left_in_a_nic_is_kept_or_named(imported, nic, network, state):
    cloud = cloud_with(nic, state=state, **network)
    cloud.objects["VNET"][0]["TEMPLATE"]["VNET_UPDATE"] = {"MTU": ""}
    old = {key: str(value) for key, value in spec_of(cloud)["NIC"][0].items()}
    update(zone := running(imported(cloud)), "OUTBOUND_AVG_BW = 123")
    (new,) = devices(zone)
    assert new.pop("OUTBOUND_AVG_BW") == "123"
    for key in {*old, *new} - BOOKKEEPING:
        if old.get(key, "") != new.get(key, ""):
            assert (f"{key} = {new[key]}" if key in new else f"no {key}") in str(
                zone.findings("note")
            )
    zone.call("host.status", 0, 2)  # offline
    zone.call("vm.recover", 0, 5)
    assert zone.texts("vn", 0, "USED_LEASES") == ["0"]


def test_a_resized_persistent_disk_has_its_new_original_size_named(imported):
    cloud = cloud_with({})
    cloud.objects["IMAGE"][0].update(PERSISTENT=1, SIZE=90)
    resized = {"SIZE": 90, "ORIGINAL_SIZE": 50}
    edit(spec_of(cloud)["DISK"][0], {"PERSISTENT": "YES", "CLONE": "NO", **resized})
    zone = running(imported(cloud))
    assert devices(zone, "DISK")[0]["ORIGINAL_SIZE"] == "90"
    assert "ORIGINAL_SIZE = 90" in str(zone.findings("note"))


def test_a_finding_hides_the_key_of_ceph():
    assert vm_devices._listed({"CEPH_KEY": "secret"}, ["CEPH_KEY"]) == "CEPH_KEY = ***"


def test_a_filter_in_nic_default_is_kept_for_new_nics_too(imported):
    cloud = cloud_with({"FILTER": "clean-traffic"}, "fw")
    spec_of(cloud)["NIC_DEFAULT"] = {"FILTER": "clean-traffic"}
    zone = running(imported(cloud))
    assert not zone.findings("unsupported")
    zone.call("vm.attachnic", 0, TemplateArgument.parse("NIC = [NETWORK_ID = 0]"))
    finish_orders(zone)
    assert [nic["FILTER"] for nic in devices(zone)] == ["clean-traffic"] * 2


def test_templates_with_a_filter_are_named(imported):
    cloud = cloud_with({})
    filtered = {"FILTER": "clean-traffic"}
    cloud.add("VMTEMPLATE", "vm", REGTIME=1, TEMPLATE={"NIC": [filtered]})
    cloud.add("VNTEMPLATE", "network", REGTIME=1, TEMPLATE=filtered)
    cloud.add("VNTEMPLATE", "range", REGTIME=1, TEMPLATE={"AR": [filtered]})
    assert str(imported(cloud).findings("note")).count("FILTER is not supported") == 3


@pytest.mark.parametrize("appends", [0, 1])
def test_own_values_survive_updates_of_the_nic_and_its_range(imported, appends):
    own = {"VLAN_ID": "77", "MTU": "1400", "FILTER": "clean-traffic"}
    zone = running(imported(cloud_with(own)))
    request = ({} if appends else devices(zone)[0]) | {"INBOUND_AVG_BW": 5}
    items = ", ".join(f'{key} = "{value}"' for key, value in request.items())
    zone.call("vm.updatenic", 0, 0, TemplateArgument.parse(f"NIC = [{items}]"), appends)
    finish_orders(zone)
    zone.call("vn.update_ar", 0, TemplateArgument.parse("AR = [AR_ID = 0, OUTBOUND_AVG_BW = 6]"))
    update(zone)
    expected = own | {"INBOUND_AVG_BW": "5", "OUTBOUND_AVG_BW": "6"}
    assert expected.items() <= devices(zone)[0].items()
