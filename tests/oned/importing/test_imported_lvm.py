"""OpenNebula's LVM datastores: the import, the check before activation, and the orders."""

import pytest

from lab.opennebula import Database
from oned.model.calls.slices import at_once
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.datastores import Datastore
from oned.resources.datastores.backends.lvm.survey import SURVEY
from oned.resources.images import Image
from oned.resources.vms.lifecycle import work
from oned.resources.vms.model import Vm
from oned.resources.zone.activation import old_volumes, vm_files
from tests.oned.importing.disks import activated, edit, next_boot, spec_of

IMAGES, SYSTEM = 100, 101
THIN = {"LVM_THIN_ENABLE": "yes"}
COPY, CLONE = "vg-one-101/lv-one-0-0", "vg-one-100/vm-one-0-0"


def cloud_with(driver, changes=(), *, system="", state="POWEROFF", **image):
    """One VM on node1. ``changes`` are items of its DISK, where None removes one."""
    cloud = Database()
    cloud.datastore("images", tm_mad=driver, BRIDGE_LIST="node1 node2")
    cloud.datastore("disks", tm_mad=system or driver, type="SYSTEM_DS")
    for name in ("node1", "node2"):
        cloud.host(name)
    made = cloud.image("os", datastore=IMAGES, **{"format": "raw"} | image)
    cloud.vm("it", host=0, datastore=SYSTEM, images=[made], state=state)
    edit(spec_of(cloud)["DISK"][0], dict(changes))
    return cloud


def add_volatile(cloud, **items):
    disks, driver = spec_of(cloud)["DISK"], cloud.objects["DATASTORE"][SYSTEM]["TM_MAD"]
    disk = {"DISK_ID": len(disks), "TARGET": f"vd{'abc'[len(disks)]}", "TYPE": "fs", "SIZE": 8}
    disks.append(disk | {"TM_MAD": driver, "DATASTORE_ID": SYSTEM, "DISK_TYPE": "BLOCK"} | items)


def add_snapshot(cloud):
    snapshot = {"ID": 0, "DATE": 1, "PARENT": -1, "SIZE": 64, "ACTIVE": "YES"}
    cloud.objects["VM"][0]["SNAPSHOTS"] = {"DISK_ID": 0, "NEXT_SNAPSHOT": 1, "SNAPSHOT": snapshot}
    spec_of(cloud)["DISK"][0]["DISK_SNAPSHOT_TOTAL_SIZE"] = 64


def places(order):
    return [(it["volume"]["path"], it["volume"].get("pool")) for it in order["disks"].values()]


@pytest.mark.parametrize(
    ("driver", "changes", "place"),
    [
        ("fs_lvm_ssh", {}, (COPY, None)),
        ("fs_lvm_ssh", THIN, (COPY, "lv-one-0-pool")),
        ("fs_lvm_ssh", {"LVM_THIN_ENABLE": "true"}, (COPY, None)),
        ("fs_lvm_ssh", {"TM_MAD": "fs_lvm", "FORMAT": None, "DISK_TYPE": None}, (COPY, None)),
        ("fs_lvm_ssh", {"TYPE": "FILE", "DISK_TYPE": "FILE", "DRIVER": None}, (COPY, None)),
        ("lvm", {}, (CLONE, "vm-one-0-pool")),
        ("lvm", {"LV_NAME": "vg-one-9/lv-one-7-0"}, (CLONE, "vm-one-0-pool")),
    ],
)
def test_a_disk_keeps_its_volume(imported, driver, changes, place):
    zone = imported(cloud_with(driver, changes))
    assert places(activated(zone)["vm-0"]) == [place]
    source = next_boot(zone).find("devices/disk[@type='block']/source")
    assert source.get("dev").endswith("/101/0/disk.0")


@pytest.mark.parametrize(
    ("driver", "items", "place"),
    [
        ("fs_lvm_ssh", {"DISK_TYPE": "FILE"}, ("vg-one-101/lv-one-0-1", None)),
        ("fs_lvm_ssh", THIN, ("vg-one-101/lv-one-0-1", "lv-one-0-pool")),
        ("lvm", {"TYPE": "swap"}, ("vg-one-100/vm-one-0-1", "vm-one-0-pool")),
    ],
)
def test_a_volatile_disk_is_found_whatever_its_datastore_says(imported, driver, items, place):
    add_volatile(cloud := cloud_with(driver), **items)
    system = cloud.objects["DATASTORE"][SYSTEM]
    system["TEMPLATE"] |= {"DISK_TYPE": "FILE", "LVM_THIN_ENABLE": "NO" if place[1] else "YES"}
    system["DISK_TYPE"] = 0
    zone = imported(cloud)
    assert places(activated(zone)["vm-0"])[1] == place
    next_boot(zone)


def test_an_image_of_version_7_2_is_never_copied_onto_itself(imported):
    targets = {"LN_TARGET": "SYSTEM", "CLONE_TARGET": "SYSTEM"}
    cloud = cloud_with("lvm", targets, persistent=True)
    cloud.objects["DATASTORE"][IMAGES]["TEMPLATE"] |= targets
    cloud.image("other", datastore=IMAGES, format="raw", persistent=True)
    found = activated(zone := imported(cloud))
    assert found.keys() == {"vm-0", "image-1"}, "the VM's order covers its image"
    assert found["vm-0"]["disks"]["vda"]["kind"] == "link"
    next_boot(zone)
    assert zone.decide(work.save, Vm.load(zone.database, 0)) is None
    assert zone.texts("datastore", IMAGES, "TEMPLATE/LN_TARGET") == ["NONE"]


def test_a_persistent_file_is_fetched_and_keeps_its_format(imported):
    changes = {"TM_MAD": "fs_lvm", "DRIVER": "raw"}
    cloud = cloud_with("fs_lvm_ssh", changes, persistent=True, format="qcow2")
    cloud.objects["IMAGE"][0]["DISK_TYPE"] = 0  # from before its datastore had this driver
    zone = imported(cloud)
    assert zone.findings("note") == [
        "DATASTORE 100 (images): Of BRIDGE_LIST, only node1 keeps the images.",
        "DATASTORE 100 (images): node1 will fetch its images from the old front-end.",
        (
            "VM 0 (it): DISK 0 gets FORMAT = raw, TM_MAD = fs_lvm_ssh instead of FORMAT = qcow2,"
            " TM_MAD = fs_lvm."
        ),
    ]
    assert activated(zone)["image-0"]["image"]["host"] == "node1"
    next_boot(zone)
    image = Image.load(zone.database, 0)
    assert (image.format, image.disk_type) == ("qcow2", 2)


@pytest.mark.parametrize(("state", "is_fetched"), [("STOPPED", True), ("UNDEPLOYED", False)])
@pytest.mark.parametrize("driver", ["lvm", "fs_lvm_ssh"])
def test_only_memory_is_fetched_from_the_front_end(imported, driver, state, is_fetched):
    order = activated(imported(cloud_with(driver, state=state)))["vm-0"]
    assert (bool(order["former_directory"]), order["has_directory"]) == (is_fetched, is_fetched)


@pytest.mark.parametrize(
    ("driver", "changes", "options", "problem"),
    [
        ("fs_lvm_ssh", {"DRIVER": "qcow2"}, {}, "in the format qcow2"),
        ("fs_lvm_ssh", {}, {"system": "shared"}, "does not work with TM_MAD shared"),
        ("fs_lvm_ssh", {}, {"system": "lvm"}, "does not work with TM_MAD lvm"),
        ("fs_lvm_ssh", {"TM_MAD": "lvm"}, {}, "another driver than TM_MAD fs_lvm_ssh"),
        ("fs_lvm_ssh", {"TM_MAD": "ssh", "DISK_TYPE": "FILE"}, {}, "another driver"),
        ("lvm", {"TM_MAD": "ssh"}, {}, "has TM_MAD ssh"),
        ("lvm", {"TM_MAD": "fs_lvm"}, {}, "was created with TM_MAD fs_lvm"),
        ("lvm", {"TM_MAD_SYSTEM": "ssh"}, {}, "local copy of an image on LVM"),
    ],
)
def test_the_dry_run_names_a_disk_that_cannot_stay(imported, driver, changes, options, problem):
    (finding,) = imported(cloud_with(driver, changes, **options)).findings("error", "unsupported")
    assert problem in finding


@pytest.mark.parametrize("driver", ["lvm", "fs_lvm_ssh"])
def test_only_lvm_keeps_the_snapshots_of_a_persistent_disk(imported, driver):
    add_snapshot(cloud := cloud_with(driver, THIN, persistent=True))
    found = imported(cloud).findings("error", "unsupported")
    assert ["its image cannot keep" in it for it in found] == [True] * (driver != "lvm")


def test_incremental_backups_become_full_ones(imported):
    cloud = cloud_with("lvm")
    cloud.objects["VM"][0]["BACKUPS"]["BACKUP_CONFIG"]["MODE"] = "INCREMENT"
    zone = imported(cloud)
    assert ["The backup mode is FULL" in it for it in zone.findings("note")] == [True]
    assert zone.texts("vm", 0, "BACKUPS/BACKUP_CONFIG/MODE") == ["FULL"]


SUNSTONE = "DISK_TYPE=FILE NO_DECOMPRESS=NO DATASTORE_CAPACITY_CHECK=NO LVM_THIN_ENABLE"


@pytest.mark.parametrize(
    "text",
    [
        "TYPE=SYSTEM_DS TM_MAD=lvm DISK_TYPE=BLOCK",
        'TYPE=IMAGE_DS DS_MAD=lvm TM_MAD=lvm DISK_TYPE="BLOCK" LVM_THIN_ENABLE=yes',
        "TYPE=SYSTEM_DS TM_MAD=fs_lvm_ssh DISK_TYPE=BLOCK",
        'TYPE=SYSTEM_DS TM_MAD=fs_lvm_ssh BRIDGE_LIST="node1 node2"',
        'DS_MAD=fs TM_MAD=fs_lvm_ssh DISK_TYPE=BLOCK LVM_THIN_ENABLE=yes SAFE_DIRS="/var/tmp /tmp"',
        f"TYPE=SYSTEM_DS TM_MAD=fs_lvm_ssh {SUNSTONE}=YES",
        f'TYPE=IMAGE_DS DS_MAD=fs TM_MAD=fs_lvm_ssh BRIDGE_LIST="node1 node2" {SUNSTONE}=NO',
    ],
)
def test_the_templates_of_opennebulas_manual_and_of_sunstone_are_accepted(imported, text):
    zone = imported(Database())
    oid = zone.call("datastore.allocate", TemplateArgument.parse(f"NAME=san {text}"), -1)
    zone.call("datastore.update", oid, TemplateArgument.parse(text), 0)
    assert zone.texts("datastore", oid, "TEMPLATE/DISK_TYPE") == ["BLOCK"]
    assert zone.texts("datastore", oid, "DISK_TYPE") == ["2"]


def remarks(zone, *, link=f"/dev/{CLONE}", **answers):
    stores = [Datastore.load(zone.database, IMAGES)]
    found = at_once(zone.decide(old_volumes.collect, SURVEY, [0], stores, {"0/disk.0": link}))
    return [it.text if it.is_problem else f"note: {it.text}" for it in SURVEY.judge(found, answers)]


def listing(disk="Vwi---tz-k", *others):
    """What a host prints. The pool is active if the disk is."""
    return [
        "vg-one-100/img-one-0/ori-ao---k/",
        f"{CLONE}/{disk}/vm-one-0-pool",
        "vg-one-100/vm-one-0-pool/twi---tz-k/",
        f"vg-one-100/[vm-one-0-pool_tmeta]/ewi-{'--' if disk[4] == '-' else 'ao'}----/",
        *others,
        "listed",
    ]


OPEN, ACTIVE = listing("Vwi-aotz-k"), listing("Vwi-a-tz-k")


@pytest.mark.parametrize(
    ("answers", "expected"),
    [
        ({"node1": OPEN, "node2": listing()}, []),
        ({"node1": listing(), "node2": ["ungrouped"]}, []),
        ({"node2": listing()}, []),
        ({"node1": ["ungrouped"]}, ["/etc/sudoers.d/oneadmin-lvm", "usermod -aG disk"]),
        ({"node1": ["listed"]}, ["node1 sees no volume in vg-one-100"]),
        ({"node1": OPEN[:1] + OPEN[2:]}, [f"{CLONE}, which is DISK 0 of VM 0, is missing"]),
        ({"node1": OPEN[1:]}, ["vg-one-100/img-one-0, which is image 0, is missing"]),
        ({"node1": OPEN, "node2": OPEN}, ["DISK 0 of VM 0 is open on node2"]),
        (
            {"node1": OPEN, "node2": ACTIVE},
            ["wipe_table --force --nolockfs vg--one--100-vm--one--0--pool_tmeta && sudo dmsetup"],
        ),
        ({"node1": OPEN, "link": "/dev/vg-one-7/vm-one-0-0"}, ["but is /dev/vg-one-7/vm-one-0-0"]),
        ({"node1": OPEN, "link": ""}, ["but is a file"]),
    ],
)
def test_the_check_compares_the_volumes_with_the_database(imported, answers, expected):
    found = remarks(imported(cloud_with("lvm")), **answers)
    assert len(found) == len(expected), found
    assert all(part in text for part, text in zip(expected, found, strict=True)), found


@pytest.mark.parametrize(("state", "hosts"), [("POWEROFF", "2"), ("UNDEPLOYED", "12")])
def test_the_check_finds_a_thick_volume_that_a_boot_has_activated(imported, state, hosts):
    lines = [f"{COPY}/-wi-a-----/", "listed"]
    zone = imported(cloud_with("fs_lvm_ssh", state=state))
    assert remarks(zone, link=None, node1=lines, node2=lines) == [
        f"node{it} has volumes active that are not its own. Run there: sudo lvm lvchange -an {COPY}"
        for it in hosts
    ]


@pytest.mark.parametrize(("suffix", "count"), [("_one_s0", 0), ("_s0", 0), ("_one_s1", 1)])
def test_a_missing_snapshot_is_only_a_note(imported, suffix, count):
    add_snapshot(cloud := cloud_with("lvm"))
    lines = listing("Vwi---tz-k", f"{CLONE}{suffix}/Vwi---tz-k/vm-one-0-pool")
    assert [it[:16] for it in remarks(imported(cloud), node1=lines)] == ["note: Snapshot 0"] * count


def test_the_check_finds_a_volume_that_the_database_takes_for_a_file(imported):
    add_volatile(cloud := cloud_with("fs_lvm_ssh"))
    edit(spec_of(cloud)["DISK"][1], {"TM_MAD": None, "DISK_TYPE": None})
    targets = {"0/disk.0": f"/dev/{COPY}", "0/disk.1": "/dev/vg-one-101/lv-one-0-1"}
    (problem,) = at_once(imported(cloud).decide(vm_files.check, [0], targets))
    assert "disk.1 should be a file, but is a link to /dev/vg-one-101/lv-one-0-1" in problem
