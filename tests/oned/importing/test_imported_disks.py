"""A disk is adopted as what its own DISK says, however old it is and whatever has changed since."""

import pytest

from lab.opennebula import Database
from oned.model.calls.failures import Failure
from oned.model.calls.slices import at_once
from oned.resources.images import Image
from oned.resources.vms.adoption import imported as adoption
from oned.resources.vms.lifecycle import work
from oned.resources.vms.model import Vm
from oned.resources.zone.activation import vm_files
from tests.oned.importing.disks import activated, edit, next_boot, open_orders, spec_of

CEPH = {"POOL_NAME": "pool", "CEPH_HOST": "mon"}


def cloud_with(changes, *, images="shared", system="shared", state="POWEROFF", **image):
    """One VM. ``changes`` are items of its DISK, where None removes one."""
    cloud = Database()
    home, ds = (
        cloud.datastore(kind, tm_mad=driver, type=kind, BRIDGE_LIST="nas", **CEPH)
        for kind, driver in (("IMAGE_DS", images), ("SYSTEM_DS", system))
    )
    source = "pool/one-0" * (images == "ceph")
    made = cloud.image("os", datastore=home, source=source, **image)
    host, network = cloud.host("node1"), cloud.network("lan")
    cloud.vm("it", host=host, datastore=ds, images=[made], networks=[network], state=state)
    edit(spec_of(cloud)["DISK"][0], changes)
    return cloud


@pytest.mark.parametrize(
    ("changes", "kind"),
    [
        ({}, "link"),
        ({"LN_TARGET": None, "CLONE_TARGET": None}, "link"),
        ({"TM_MAD": "ssh", "LN_TARGET": "SYSTEM"}, None),
        ({"TM_MAD": "local", "LN_TARGET": None}, None),
        ({"TM_MAD_SYSTEM": "ssh", "LN_TARGET": "SYSTEM"}, None),
    ],
)
def test_a_persistent_disk_stays_a_link_or_a_copy(imported, changes, kind):
    zone = imported(cloud_with(changes, persistent=True))
    found = activated(zone)
    assert found["vm-0"]["disks"]["vda"].get("kind") == kind
    assert ("image-0" in found) == (kind is None)
    path = next_boot(zone).find("devices/disk/source").get("file")
    assert path.endswith("/0/disk.0") == (kind is None)
    assert (zone.decide(work.save, Vm.load(zone.database, 0)) is None) == (kind == "link")


@pytest.mark.parametrize(
    ("changes", "of_image", "disk_format", "kind"),
    [
        ({"FORMAT": None}, "qcow2", "qcow2", "thin"),
        ({"FORMAT": None, "DRIVER": "QCOW2"}, "raw", "qcow2", None),
        ({"DRIVER": "qcow2"}, "raw", "qcow2", None),
        ({"FORMAT": None, "DRIVER": "raw"}, "qcow2", "raw", None),
        ({"FORMAT": None, "DRIVER": None}, "ext4", "raw", None),
        ({"TM_MAD": "ssh", "LN_TARGET": "SYSTEM"}, "qcow2", "qcow2", None),
    ],
)
def test_a_clone_has_the_format_of_its_driver(imported, changes, of_image, disk_format, kind):
    zone = imported(cloud_with(changes, format=of_image))
    disk = activated(zone)["vm-0"]["disks"]["vda"]
    assert (disk["format"], disk.get("kind")) == (disk_format, kind)
    assert next_boot(zone).find("devices/disk/driver").get("type") == disk_format
    is_mislabelled = Image.load(zone.database, 0).format != disk_format
    assert any("new disks of its image 0" in it for it in zone.findings("note")) == is_mislabelled
    copy = zone.call("vm.disksaveas", 0, 0, "copy", "", -1)
    assert Image.load(zone.database, copy).format == disk_format


def test_the_host_corrects_the_format_of_a_disk_and_its_persistent_image(imported):
    zone = imported(cloud_with({"FORMAT": None, "DRIVER": None}, format="raw", persistent=True))
    assert activated(zone)["vm-0"]["as_defined"] == ["vda"]
    domain = next_boot(zone, formats={"vda": "qcow2"})
    assert domain.find("devices/disk/driver").get("type") == "qcow2"
    assert Image.load(zone.database, 0).format == "qcow2"


def test_a_clone_that_claims_to_be_persistent_leaves_its_image_alone(imported):
    zone = imported(cloud_with({"PERSISTENT": "NO", "SAVE": "YES", "SIZE": 99}, system="ssh"))
    activated(zone)
    assert Image.load(zone.database, 0).size == 64
    assert zone.decide(work.save, Vm.load(zone.database, 0)) is None


@pytest.mark.parametrize("persistent", [False, True])
def test_a_vm_of_version_4_is_adopted_and_used(imported, persistent):
    newer = ("FORMAT", "LN_TARGET", "CLONE_TARGET", "DISK_TYPE", "SIZE", "ORIGINAL_SIZE")
    changes = dict.fromkeys((*newer, "DISK_SNAPSHOT_TOTAL_SIZE", "IMAGE_STATE", "CLUSTER_ID"))
    spec = spec_of(cloud := cloud_with(changes, persistent=persistent))
    edit(spec["NIC"][0], dict.fromkeys(("NAME", "TARGET", "SECURITY_GROUPS", "CLUSTER_ID")))
    spec["DISK"] += [
        {"DISK_ID": 1, "TARGET": "vdb", "TYPE": "fs", "SIZE": 8, "FORMAT": "ext3"},
        {"DISK_ID": 2, "TARGET": "vdc", "TYPE": "swap", "SIZE": 8},
    ]
    spec["SNAPSHOT"] = {"SNAPSHOT_ID": 0, "HYPERVISOR_ID": "1400000000", "NAME": "a", "TIME": 1}
    del spec["OS"]
    disks = activated(zone := imported(cloud))["vm-0"]["disks"].values()
    assert [(it["format"], it["filesystem"]) for it in disks] == [
        *(("qcow2", ""), ("raw", "ext3"), ("raw", "swap"))
    ]
    assert next_boot(zone).find("devices/interface/target").get("dev") == "one-0-0"
    assert zone.texts("vm", 0, "TEMPLATE/NIC/NAME") == ["NIC0"]


@pytest.mark.parametrize(
    ("changes", "options", "problem"),
    [
        ({}, {"persistent": True, "system": "ssh"}, "TM_MAD ssh of datastore 101 cannot keep"),
        ({"TM_MAD": "qcow2", "LN_TARGET": "NONE"}, {"persistent": True, "images": "ssh"}, "link"),
        ({"TM_MAD": "fs_lvm"}, {}, "was created with TM_MAD fs_lvm"),
        ({"TYPE": "GLUSTER"}, {}, "TYPE GLUSTER"),
        ({"DRIVER": "vmdk"}, {}, "in the format vmdk"),
        ({"TYPE": "RBD", "DRIVER": "raw"}, {}, "another driver than TM_MAD shared"),
        ({"DRIVER": "qcow2"}, {"images": "ceph", "format": "raw"}, "in the format qcow2"),
        ({"TM_MAD_SYSTEM": "ssh"}, {"images": "ceph", "format": "raw"}, "an image on Ceph"),
        ({"TARGET": None}, {}, "DISK 0 has no TARGET"),
    ],
)
def test_the_dry_run_names_a_disk_that_cannot_stay(imported, changes, options, problem):
    (finding,) = imported(cloud_with(changes, **options)).findings("error", "unsupported")
    assert problem in finding


def test_a_running_guest_with_an_unnamed_tap_would_lose_its_firewall(imported):
    del spec_of(cloud := cloud_with({}, state="RUNNING"))["NIC"][0]["TARGET"]
    assert "has no TARGET" in imported(cloud).findings("unsupported")[0]


def test_what_an_earlier_import_let_pass_is_not_adopted(imported, monkeypatch):
    with monkeypatch.context() as earlier:
        earlier.setattr(adoption, "obstacles", lambda *_: ())
        zone = imported(cloud_with({}, persistent=True, system="ssh"))
    assert activated(zone) == {}
    assert "is a link to its image" in zone.call("zone.activate", 0, True, "")
    zone.call("zone.activate", 0, False, "")
    with pytest.raises(Failure, match="is not available"):
        zone.call("vm.action", "resume", 0)


@pytest.mark.parametrize("state", ["SUSPENDED", "STOPPED", "POWEROFF"])
def test_memory_and_volatile_disks_are_found_in_ceph(imported, state):
    cloud = cloud_with({"DISK_TYPE": None}, images="ceph", system="ceph", state=state, format="raw")
    volatile = {"DISK_ID": 1, "TARGET": "vdb", "TYPE": "fs", "SIZE": 8, "DISK_TYPE": "RBD"}
    spec_of(cloud)["DISK"].append(volatile | {"POOL_NAME": "former"})
    order = activated(imported(cloud))["vm-0"]
    names = [it["volume"]["path"] for it in order["disks"].values()]
    assert names == ["pool/one-0-0-0", "former/one-sys-0-1"]
    saved = None if state == "POWEROFF" else "pool/one-sys-0-checkpoint"
    assert order.get("checkpoint", {}).get("path") == saved


def test_the_cpu_keeps_its_features_unless_the_cluster_decides(imported):
    definition = """<domain><cpu mode='custom'><model>Cascadelake-Server</model>
        <feature policy='require' name='ss'/>
        <feature policy='disable' name='hle'/></cpu></domain>"""
    found = []
    for mode in ("", "haswell"):
        cloud = cloud_with({}, state="RUNNING")
        cloud.objects["CLUSTER"][0]["TEMPLATE"]["EVC_MODE"] = mode
        activated(zone := imported(cloud))
        cpu = next_boot(zone, definition=[definition]).find("cpu")
        found.append([it.text or f"{it.get('policy')} {it.get('name')}" for it in cpu])
    assert found == [["Cascadelake-Server", "require ss", "disable hle"], ["Haswell"]]


@pytest.mark.parametrize(
    ("changes", "target", "problem"),
    [
        ({}, "{image}.snap/2", None),
        ({}, "", "should be a link"),
        ({}, "/ds/101/0/disk.0.snap/0", "should be a link"),
        ({"TM_MAD": "ssh"}, "/ds/101/0/disk.0.snap/0", None),
        ({"TM_MAD": "ssh"}, "{image}", "should be a copy"),
    ],
)
def test_the_check_compares_a_disk_with_its_file(imported, changes, target, problem):
    zone = imported(cloud_with(changes, persistent=True))
    targets = {"0/disk.0": target.format(image=Image.load(zone.database, 0).source)}
    found = at_once(zone.decide(vm_files.check, [0], targets))
    assert [problem in it for it in found] == [True] * bool(problem)


@pytest.mark.parametrize("state", ["HOLD", "POWEROFF"])
def test_a_shared_image_that_no_vm_has_in_place_loses_its_layers(imported, state):
    cloud = cloud_with({"TM_MAD_SYSTEM": "ssh"}, persistent=True, state=state)
    snapshot = {"ID": 0, "DATE": 1, "PARENT": -1, "SIZE": 64}
    cloud.objects["IMAGE"][0]["SNAPSHOTS"] |= {"NEXT_SNAPSHOT": 1, "SNAPSHOT": snapshot}
    zone = imported(cloud)
    assert activated(zone)["image-0"]["snapshots"] == [0]
    if state == "POWEROFF":
        next_boot(zone)
        with pytest.raises(Failure, match="still being adopted"):
            zone.call("vm.action", "terminate", 0)


def test_hints_and_context_files_keep_no_vm_from_moving_in(imported):
    spec = spec_of(cloud := cloud_with({"SPARSE": "NO", "RECOVERY_SNAPSHOT_FREQ": 60}))
    cloud.objects["DATASTORE"][100]["TEMPLATE"]["SPARSE"] = "NO"
    spec["FEATURES"] = {"PCIHOLE64": "1024"}
    spec["CONTEXT"] = {"DISK_ID": 1, "TARGET": "hda", "FILES": "/srv/init.sh /srv/keys/*"}
    cloud.objects["VM"][0]["USER_TEMPLATE"] = {"AS_UID": 0, "USER_PRIORITY": 5}
    activated(zone := imported(cloud))
    assert any("CONTEXT/FILES" in it for it in zone.findings("note"))
    assert next_boot(zone).find("devices/disk") is not None
    zone.call("vm.action", "resume", 0)
    assert open_orders(zone)["vm-0"].order["work"]["action"] == "boot"
