"""The dry run names the settings of hosts, clusters and drivers that would stop applying."""

import pytest

SHIPPED = {
    "vmm_exec/vmm_exec_kvm.conf": """MEMORY_SLOTS = 16
        DISK = [ DRIVER = "raw", CACHE = "none" ]
        NIC = [ MODEL = "virtio"
            # FILTER = "clean-traffic"
        ]
        HYPERV_OPTIONS = "
            <relaxed state='on'/>"
    """,
    "kvmrc": "export SYNC_TIME=yes\n#DEFAULT_ATTACH_NIC_FILTER=clean-traffic",
    "OpenNebulaNetwork.conf": ":vxlan_mode: multicast\n:keep_empty_bridge: false\n:vlan_mtu: 1500",
}


@pytest.mark.parametrize("kind", ["CLUSTER", "HOST"])
@pytest.mark.parametrize(
    ("template", "severity", "problem"),
    [
        ({"NIC": {"FILTER": "clean-traffic"}}, "unsupported", "NIC/FILTER is no default"),
        ({"GRAPHICS": {"PASSWD": "s3cret"}}, "unsupported", "GRAPHICS/PASSWD"),
        ({"GRAPHICS": {"RANDOM_PASSWD": "YES"}}, "unsupported", "GRAPHICS/RANDOM_PASSWD"),
        ({"DISK": {"TOTAL_IOPS_SEC": "many"}}, "unsupported", "TOTAL_IOPS_SEC"),
        ({"OS": {"KERNEL": "/vmlinuz"}}, "note", "OS has no effect with KERNEL"),
        ({"VCPU": 2}, "note", "VMs take no VCPU"),
        ({"EVC_MODE": "no such"}, "note", "EVC_MODE has"),
        ({"RESERVED_CPU": "some"}, "note", "RESERVED_CPU"),
    ],
)
def test_a_default_for_vms_that_would_be_lost(
    imported, cloud, kind, *, template, severity, problem
):
    cloud.objects[kind][0]["TEMPLATE"] |= template
    zone = imported(cloud, keeps_unsupported=True)
    (finding,) = (it for it in zone.findings(severity) if it.startswith(kind))
    assert problem in finding
    assert "s3cret" not in zone.report.to_json()
    assert not zone.texts(kind.lower(), 0, "READ_ONLY")


def test_defaults_that_apply_are_no_finding(imported, cloud):
    cloud.objects["CLUSTER"][0]["TEMPLATE"] |= {
        "EVC_MODE": "sandybridge",
        "DISK": {"TOTAL_IOPS_SEC": 500},
        "GRAPHICS": {"KEYMAP": "de"},
    }
    assert not [it for it in imported(cloud).report.findings if it.kind in ("CLUSTER", "HOST")]


def test_open_vswitch_waits_for_its_filters(imported, cloud):
    cloud.network("ovs", ip="192.0.2.1", vn_mad="ovswitch", FILTER_MAC_SPOOFING="YES")
    assert any("until you turn filtering on" in it for it in imported(cloud).findings("note"))


@pytest.mark.parametrize(
    ("name", "text", "expected"),
    [
        ("kvmrc", "", None),
        ("vmm_exec/vmm_exec_kvm.conf", 'NIC = [ FILTER = "clean-traffic" ]', "lose this filter"),
        ("vmm_exec/vmm_exec_kvm.conf", "DISK = [ CACHE = writeback ]", 'CACHE="writeback"'),
        ("vmm_exec/vmm_exec_kvm.conf", "RAW = \"<cpu mode='host-model'/>\"", "host-model"),
        ("vmm_exec/vmm_exec_kvm.conf", "VCPU = 2", "no effect here: VCPU"),
        ("kvmrc", "DEFAULT_ATTACH_NIC_FILTER=clean-traffic", "lose this filter"),
        ("OpenNebulaNetwork.conf", ":vxlan_mc: 239.9.0.0", "vxlan_mc=239.9.0.0"),
        ("OpenNebulaNetwork.conf", ":vxlan_mode: evpn\n:vlan_mtu: 9000", None),
        ("OpenNebulaNetwork.conf", ":tproxy:\n- :service_port: 5030", "tproxy"),
        ("../../var/lib/one/remotes/etc/datastore/ceph/ceph.conf", "POOL_NAME=a", "POOL_NAME=a"),
        ("remotes/vnm/fw/post.d/route", "#!/bin/sh", "vnm/fw/post.d/route"),
    ],
)
def test_a_changed_file_of_the_drivers(imported, cloud, tmp_path, *, name, text, expected):
    etc, link = tmp_path / "etc/one", {"PHYDEV": "eth0", "VLAN_ID": 7, "VXLAN_MODE": "evpn"}
    cloud.network("far", ip="192.0.2.1", vn_mad="vxlan", **link)
    cloud.datastore("rbd", tm_mad="ceph")
    for path, content in (SHIPPED | {"oned.conf": "PORT = 2633", name: text}).items():
        (etc / path).parent.mkdir(parents=True, exist_ok=True)
        (etc / path).write_text(content)
        (etc / path).chmod(0o755)
    report = imported(cloud, old_config=etc / "oned.conf").report
    found = [it.problem + it.action for it in report.findings if it.kind == "SETTING"]
    assert [expected in it for it in found] == [True] * bool(expected)
