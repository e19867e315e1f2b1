"""Declares the slow parts that test hypervisors on this machine's kernel."""

from tests.parts.groups import GUESTS, LVM
from tests.parts.part import Part, files

HOSTS = (
    Part(
        "guests",
        "Debian with cloud-init, hotplug, shared storage, full disks, hanging mounts, an "
        "upgrade from the last release, the VM tutorial",
        (
            *files("tests/cloud", "debian_guest first_vm guest_access host_trouble hostlab"),
            *files("tests/cloud", "changed_vms guest_hotplug shared_storage snapshots"),
            "tests/cloud/test_guest_samples.py",
            "tests/cloud/test_remote_hooks.py",
            "tests/cloud/test_report_ready.py",
            "tests/cloud/test_pinning.py",
            "tests/cloud/test_storage_contract.py::*[real-",
            "tests/cloud/test_uploads.py",
            *files("tests/cloud", "reconfiguration restored_zone undeploy"),
            "tests/oned/processes/test_upgrade_with_guests.py",
        ),
        needs=("host lab", "Debian guest", "UEFI guest"),
        workers_per_cpu=1,
        inputs=(*GUESTS, "resources", "cli"),
    ),
    Part(
        "migration",
        "real guests move while the leader, a host or their link fails, and between Debian 12"
        " and 13",
        (
            *files("tests/cloud", "days_work lost_hosts migration migration_orders plans uefi"),
            "tests/cloud/test_clones.py",
            *files("tests/cloud", "host_upgrade moves_between_datastores unequal_cpus"),
        ),
        needs=("host lab", "Debian 13 hosts", "UEFI guest"),
        workers_per_cpu=1,
        inputs=GUESTS,
    ),
    Part(
        "acceptance",
        "`make acceptance` on the lab's hosts: a guest passes, also with a fenced host, and a"
        " silent one fails",
        files("tests/cloud", "acceptance"),
        needs=("host lab",),
        workers_per_cpu=0,
        inputs=(*GUESTS, "cli"),
    ),
    Part(
        "old-hosts",
        "Debian 11: its nftables filters real packets, its libvirt runs, changes and moves guests,"
        " and both checks name what it would refuse",
        (
            *files("tests/cloud", "old_hosts survey"),
            "tests/cloud/test_firewall.py::*debian11",
            "tests/cloud/test_guest_hotplug.py::*debian11",
            "tests/cloud/test_packet_filter.py::*old-",
            "tests/cloud/test_snapshots.py::*debian11",
        ),
        needs=("host lab", "Debian 11 hosts", "UEFI guest"),
        workers_per_cpu=1,
        inputs=(*GUESTS, "backups", "networks", "host-checks"),
    ),
    Part(
        "vm-backups",
        "real guests are backed up with restic (also to S3) and rsync, and restored, while "
        "the leader fails",
        (
            "tests/cloud/test_backups.py",
            "tests/cloud/test_firmware_backups.py",
            "tests/oned/processes/test_vm_backups.py",
            "tests/s3/test_restic_bucket.py",
        ),
        needs=("host lab", "UEFI guest", "S3 server"),
        workers_per_cpu=1,
        inputs=(*GUESTS, "backups", "go-programs"),
    ),
    Part(
        "ceph",
        "the storage contract, real guests and the blocklist on a real Ceph",
        (
            *files("tests/cloud", "ceph ceph_backups ceph_fencing"),
            "tests/cloud/test_storage_contract.py::*[real-ceph",
        ),
        needs=("host lab", "Ceph", "UEFI guest"),
        workers_per_cpu=1,
        inputs=(*GUESTS, "ceph", "backups"),
    ),
    Part(
        "lvm-metadata",
        "real LVM on loop devices: a missing disk, a devices file, and metadata that fills",
        files("tests/oned/agent", "lvm_metadata"),
        needs=("LVM",),
        inputs=LVM,
    ),
    Part(
        "host-check",
        "`onehost check` on real hosts with injected faults; guests behind firewalld, with "
        "agents on Python 3.9",
        files("tests/cloud", "host_check other_distributions"),
        needs=("network tools", "host lab", "Open vSwitch", "stand-ins"),
        workers_per_cpu=0,
        inputs=("host-checks", "agent", "disks", "networks", "vms"),
    ),
    Part(
        "host-prepare",
        "`onehost prepare` on plain Debian with systemd, up to a guest; its script with dnf",
        ("tests/preparing/",),
        needs=("host lab", "Debian machines", "plain hosts", "ShellCheck"),
        workers_per_cpu=1,
        inputs=("host-checks", "agent", "cli"),
    ),
    Part(
        "moving-in",
        "adoption of guests in OpenNebula's layout, on files and on Ceph; the return to OpenNebula",
        (
            *files("tests/cloud", "adopted_vms going_back inactive_zone moving_in moving_in_ceph"),
            *files("tests/cloud", "moving_in_old_vms moving_in_uefi"),
            "tests/oned/agent/test_adoption.py",
        ),
        needs=("host lab", "Ceph"),
        workers_per_cpu=1,
        inputs=(*GUESTS, "import", "ceph", "networks"),
    ),
    Part(
        "networks",
        "the network contract on real hosts, the filter of Open vSwitch, and real guests of "
        "two tenants",
        (
            *files(
                "tests/cloud", "default_tenants firewall host_connection routers tenant_networks"
            ),
            "tests/cloud/test_network_contract.py::*[real-",
            "tests/cloud/test_packet_filter.py::*switch-",
            "tests/cloud/test_switch_filter.py",
        ),
        needs=("host lab", "Open vSwitch", "Debian guest"),
        workers_per_cpu=1,
        inputs=(*GUESTS, "networks"),
    ),
    Part(
        "gateways",
        "real gateways translate and filter packets, and survive their hosts; guests of two"
        " tenants use only DHCP",
        files("tests/cloud", "gateway_packets gateway_ports gateway_takeover gateways"),
        needs=("host lab", "Open vSwitch"),
        workers_per_cpu=0,
        inputs=(*GUESTS, "networks", "cli"),
    ),
    Part(
        "marketplaces",
        "apps on a real web server and S3 server while leaders die, and guests that boot from them",
        ("tests/cloud/test_marketplaces.py",),
        needs=("host lab", "S3 server"),
        workers_per_cpu=1,
        inputs=("resources", "vms", "agent", "disks", "go-programs"),
    ),
)
