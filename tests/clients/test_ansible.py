"""Ansible's OpenNebula modules. Each task runs twice, and pyone checks its effect."""

from pathlib import Path

import pytest
from pyone import HOST_STATES, IMAGE_STATES, LCM_STATE, VM_STATE

from tests.clients.plays import Ansible

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

EXAMPLES = Path(__file__).resolve().parents[2] / "examples" / "ansible"
ALL = (-2, -1, -1)


@pytest.fixture
def ansible(tmp_path, zone, follower):
    return Ansible(tmp_path, follower["endpoint"], zone.session)


def named(pool, name):
    return [each for each in pool if name == each.NAME]


def test_the_example_and_its_inventory(ansible):
    for changed in (True, False):
        assert [it["changed"] for it in ansible.play(EXAMPLES / "web.yaml")] == [changed] * 4
    found = ansible.run("ansible-inventory", "--list", "-i", EXAMPLES / "opennebula.yaml")
    assert len(found["web"]["hosts"]) == 2
    assert "192.0.2.101" in str(found["_meta"]["hostvars"]["web-01"]["ansible_host"])


def test_hosts(ansible, one):
    host = {"name": "spare", "im_mad_name": "dummy", "vmm_mad_name": "dummy"}
    cluster = host["cluster_id"] = one.cluster.allocate("spares")
    ansible.task("one_host", **host, labels=["a", "b"], template={"RESERVED_CPU": -100})
    (found,) = named(one.hostpool.info().HOST, "spare")
    assert (cluster, 900) == (found.CLUSTER_ID, found.HOST_SHARE.MAX_CPU)
    for state, shown in (
        ("disabled", HOST_STATES.DISABLED),
        ("offline", HOST_STATES.OFFLINE),
        ("enabled", HOST_STATES.MONITORED),
    ):
        ansible.task("one_host", **host, state=state)
        assert shown == one.host.info(found.ID).STATE
    ansible.task("one_host", **host, state="absent")
    assert not named(one.hostpool.info().HOST, "spare")


def test_images(ansible, one):
    empty = "TYPE=DATABLOCK\nSIZE=64\nFORMAT=qcow2"
    ansible.task("one_image", name="data", create=True, datastore_id=1, template=empty)
    oid = ansible.task("one_image", name="data", state="cloned", new_name="copy")["id"]
    ansible.task("one_image", id=oid, state="renamed", new_name="spare")
    ansible.task("one_image", name="spare", enabled=False)
    (shown,) = ansible.task("one_image_info", (False, False), name="~^spa")["images"]
    assert (shown["id"], shown["state"], shown["size"]) == (oid, "DISABLED", 64)
    ansible.task("one_image", name="spare", enabled=True)
    assert one.image.info(oid).STATE == IMAGE_STATES.READY
    ansible.task("one_image", name="spare", state="absent")
    assert not named(one.imagepool.info(*ALL).IMAGE, "spare")


@pytest.mark.parametrize(
    "link",
    [
        "VN_MAD=fw FILTER_IP_SPOOFING=YES",
        "VN_MAD=vxlan PHYDEV=eth0 AUTOMATIC_VLAN_ID=YES MTU=1450",
        "VN_MAD=802.1Q PHYDEV=bond0 VLAN_ID=103 BRIDGE=br103 BRIDGE_TYPE=linux",
    ],
)
def test_networks(ansible, one, link):
    name = link.split()[0].removeprefix("VN_MAD=")
    text = f"{link} AR=[TYPE=IP4,IP=10.0.0.2,SIZE=9] AR=[TYPE=IP6,GLOBAL_PREFIX=2001:db8::,SIZE=9]"
    oid = ansible.task("one_vnet", name=name, template=text)["id"]
    ansible.task("one_vnet", id=oid, template=f"{text} DNS=10.0.0.1")
    network = one.vn.info(oid)
    assert (network.TEMPLATE["DNS"], len(network.AR_POOL.AR)) == ("10.0.0.1", 2)
    ansible.task("one_vnet", name=name, state="absent")
    assert not named(one.vnpool.info(*ALL).VNET, name)


def test_templates(ansible, one):
    text = 'CPU=1 EMPTY="" OS=[ARCH=x86_64] SCHED_REQUIREMENTS="CLUSTER_ID=\\"0\\""'
    oid = ansible.task("one_template", name="small", template=f"{text} MEMORY=64")["id"]
    ansible.task("one_template", name="small", template=f"{text} MEMORY=128")
    assert one.template.info(oid).TEMPLATE["MEMORY"] == "128"
    ansible.task("one_template", name="small", state="absent")
    assert not named(one.templatepool.info(*ALL).VMTEMPLATE, "small")


def test_vms(ansible, one):
    ansible.task("one_image", name="db", create=True, datastore_id=1, template="PATH=/var/tmp/db")
    network = one.vn.allocate("NAME=db VN_MAD=fw AR=[TYPE=IP4,IP=10.1.0.2,SIZE=9]", -1)
    one.template.allocate(
        "NAME=db CPU=1 MEMORY=64 DISK=[IMAGE=db] CONTEXT=[NETWORK=YES] GRAPHICS=[TYPE=VNC]"
    )
    counted = {"template_name": "db", "labels": ["db"], "count_labels": ["db"]}
    oid, other = ansible.task(
        "one_vm", **counted, exact_count=2, vm_start_on_hold=True, wait=False, datastore_id=0,
        cpu=0.125, vcpu=2, memory="0.5 GB", disk_size="2 GB",
        networks=[{"NETWORK_ID": network, "SECURITY_GROUPS": "0"}],
    )["instances_ids"]  # fmt: skip

    def change(*changes, **arguments):
        ansible.task("one_vm", *changes, instance_ids=[oid], **arguments)
        return one.vm.info(oid)

    vm = change(state="running")
    assert vm.LCM_STATE == LCM_STATE.RUNNING
    assert [vm.TEMPLATE[name] for name in ("CPU", "VCPU", "MEMORY")] == ["0.125", "2", "512"]
    assert (vm.TEMPLATE["DISK"]["SIZE"], vm.TEMPLATE["NIC"]["IP"]) == ("2048", "10.1.0.2")
    vm = change(mode="640", group_id=1)
    assert (vm.PERMISSIONS.GROUP_U, vm.GNAME) == (1, "users")
    vm = change(state="running", updateconf={"CONTEXT": {"START_SCRIPT": "echo up"}})
    assert vm.TEMPLATE["CONTEXT"]["START_SCRIPT"] == "echo up"
    assert change(state="poweredoff").STATE == VM_STATE.POWEROFF

    # The module reports a change for these three whatever the server answers.
    change((True,), disk_saveas={"name": "saved"})
    assert [image.SIZE for image in named(one.imagepool.info(*ALL).IMAGE, "saved")] == [2048]
    assert change((True, True), state="rebooted").LCM_STATE == LCM_STATE.RUNNING
    assert change((True, True), state="absent").STATE == VM_STATE.DONE

    assert ansible.task("one_vm", **counted, exact_count=0)["instances_ids"] == [other]
    assert one.vn.info(network).USED_LEASES == 0
