"""The inventory of a host, from sysfs trees that the tests write."""

import json

import msgspec

from oned.agent.linux.sysfs import read_inventory, read_node_usage
from oned.agent.protocol.inventory import Inventory

NAMES = """\
# comment
10de  NVIDIA
\t1016  Not this one
15b3  Mellanox
# comment
\t1016  ConnectX-4 VF
C 02  Network controller
\t00  Ethernet controller
"""


def write(directory, files):
    for name, text in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(f"{text}\n")


def test_nodes_with_offline_cpus_and_without_cpus(tmp_path):
    files = {
        "cpu/online": "0-2",
        "cpu/cpu0/topology/thread_siblings_list": "0,2",
        "cpu/cpu1/topology/thread_siblings_list": "1,3",
        "cpu/cpu2/topology/thread_siblings_list": "0,2",
        "node/node2/cpulist": "0-3",
        "node/node2/meminfo": "Node 2 MemTotal:   4096 kB\nNode 2 MemFree: 1 kB",
        "node/node2/distance": "10 21",
        "node/node2/hugepages/hugepages-2048kB/nr_hugepages": "1",
        "node/node2/hugepages/hugepages-2048kB/free_hugepages": "0",
        "node/node10/cpulist": "",
        "node/node10/meminfo": "Node 10 MemTotal: 64 kB",
    }
    write(tmp_path / "sys/devices/system", files)
    found = read_inventory(tmp_path)
    assert [tuple(node.values()) for node in found["nodes"]] == [
        (2, [[0, 2], [1]], 4096, [(2048, 1)], [10, 21]),
        (10, [], 64, [], []),
    ]
    assert msgspec.json.decode(json.dumps(found), type=Inventory) == found
    assert [tuple(node.values()) for node in read_node_usage(tmp_path)] == [
        (2, 1, 4095, [(2048, 0)]),
        (10, 0, 64, []),
    ]


def test_devices_without_bridges_and_those_that_vanish(tmp_path):
    devices = tmp_path / "sys/bus/pci/devices"
    nic = {"vendor": "0x15b3", "device": "0x1016", "class": "0x020000", "numa_node": "1"}
    write(tmp_path, {"usr/share/hwdata/pci.ids": NAMES})
    write(devices / "0000:00:01.0", nic | {"class": "0x060400"})
    write(devices / "0000:00:02.0", {"vendor": "0x15b3"})
    write(
        devices / "0000:81:00.0", nic | {"device": "0x1015", "numa_node": -1, "sriov_totalvfs": 8}
    )
    write(devices / "0000:81:00.2", nic)
    (devices / "0000:81:00.2/physfn").symlink_to("../0000:81:00.0")
    (devices / "0000:81:00.2/iommu_group").symlink_to("../../iommu_groups/42")
    physical, virtual = read_inventory(tmp_path)["devices"]
    assert [physical[key] for key in ("node", "group", "sriov")] == ["", "", "pf"]
    assert virtual == {
        "address": "0000:81:00.2",
        "ids": ("15b3", "1016", "0200"),
        "names": ("Mellanox", "ConnectX-4 VF", "Ethernet controller"),
        "node": "1",
        "group": "42",
        "sriov": "vf",
    }


def test_a_kernel_without_numa_and_pci(tmp_path):
    assert read_inventory(tmp_path) == {"nodes": [], "devices": []}
