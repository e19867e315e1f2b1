"""Declares the slow parts on full hosts: virtual machines with their own kernel.

Of the parts that share hosts, the one that damages them comes last.
"""

from tests.parts.groups import LVM
from tests.parts.part import Part, files


def _on_full_hosts(
    name: str,
    description: str,
    tests: tuple[str, ...],
    *needs: str,
    inputs: tuple[str, ...],
    hosts: str = "",
) -> Part:
    """Return a part that runs one test at a time: two emulated hosts take most of two cores."""
    needs = ("network tools", "host lab", "full hosts", *needs)
    return Part(
        name, description, tests, inputs=inputs, needs=needs, workers_per_cpu=0, shared_hosts=hosts
    )


_SAN = ("full hosts of both releases", "iSCSI")

FULL_HOSTS = (
    _on_full_hosts(
        "apparmor",
        "local and linked datastores, and an adoption, on [full hosts](host-lab.md) with AppArmor",
        ("tests/cloud/test_apparmor.py",),
        inputs=("domain", "agent", "disks", "backups"),
        hosts="files",
    ),
    _on_full_hosts(
        "nfs",
        "every operation on NFSv4 with `root_squash`, and its locks, under AppArmor",
        files("tests/cloud", "nfs"),
        "NFS",
        inputs=("domain", "agent", "disks", "backups"),
        hosts="files",
    ),
    _on_full_hosts(
        "nfs-faults",
        "an adoption on NFS, a hanging file server and a fenced host",
        (
            "tests/cloud/test_nfs.py::test_a_guest_of_opennebula_is_adopted",
            "tests/cloud/test_nfs.py::test_a_hanging_server_affects_only_its_datastores",
            "tests/cloud/test_nfs.py::test_a_guest_restarts_when_its_fenced_host_has_lost_its_lease",
        ),
        "NFS",
        inputs=("agent", "disks", "vms", "import"),
        hosts="files",
    ),
    _on_full_hosts(
        "lvm",
        "the storage contract for the driver `lvm`, on two full hosts",
        ("tests/cloud/test_storage_contract.py::*[real-lvm",),
        inputs=LVM,
        hosts="lvm",
    ),
    _on_full_hosts(
        "lvm-copies",
        "the storage contract for `fs_lvm_ssh`, thin and thick",
        ("tests/cloud/test_storage_contract.py::*[real-fs_lvm",),
        inputs=LVM,
        hosts="lvm",
    ),
    _on_full_hosts(
        "lvm-volumes",
        "earlier data, a fenced host's stale pool, images on LVM and the group's lock, on two"
        " full hosts",
        files("tests/cloud", "lvm lvm_lock"),
        inputs=LVM,
        hosts="lvm",
    ),
    _on_full_hosts(
        "lvm-guests",
        "real guests on each LVM variant, on two full hosts: hotplug, resize, snapshots, "
        "clones and backups",
        ("tests/cloud/test_lvm_guests.py",),
        inputs=(*LVM, "backups"),
        hosts="lvm",
    ),
    _on_full_hosts(
        "lvm-moving-in",
        "adoption of VMs in OpenNebula's LVM layout",
        files("tests/cloud", "lvm_moving_in"),
        inputs=(*LVM, "import"),
        hosts="lvm",
    ),
    _on_full_hosts(
        "lvm-faults",
        "live migrations on LVM while the leader is killed, and a fenced host",
        (
            "tests/cloud/test_lvm_guests.py::test_a_live_migration_outlasts_the_leader",
            "tests/cloud/test_lvm_guests.py::test_guests_restart_when_their_host_is_fenced",
        ),
        inputs=(*LVM, "vms"),
        hosts="lvm",
    ),
    _on_full_hosts(
        "lvm-actions",
        "a guest on thick and thin LVM is suspended, stopped, undeployed, migrated cold, saved "
        "as an image and restored as a new VM",
        ("tests/cloud/test_lvm_san.py::test_a_guest_rests_moves_and_is_copied",),
        *_SAN,
        inputs=(*LVM, "vms", "backups"),
        hosts="iscsi",
    ),
    _on_full_hosts(
        "lvm-san",
        "iSCSI with multipath: a lost path, a LUN that one host lacks, and guests' own RAID "
        "and LVM",
        files("tests/cloud", "lvm_san"),
        *_SAN,
        inputs=LVM,
        hosts="iscsi",
    ),
    _on_full_hosts(
        "full-host-check",
        "`onehost check` of KVM, AppArmor, the clock, NFS and LVM on full hosts",
        files("tests/cloud", "full_host_check"),
        "NFS",
        inputs=(*LVM, "host-checks"),
    ),
    _on_full_hosts(
        "full-networks",
        "the network contract with 802.1Q and Open vSwitch's kernel datapath, on two full hosts",
        ("tests/cloud/test_full_networks.py",),
        inputs=("agent", "networks"),
    ),
)
