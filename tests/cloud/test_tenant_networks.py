"""Real guests of two tenants on two hosts. The test reaches each by a NIC on the lab's LAN."""

import pytest

from lab.cloudlab.cloud import Cloud, settle
from lab.cloudlab.gates import Moment
from lab.cloudlab.servers import Servers
from lab.hostlab import guests, openvswitch
from lab.hostlab.lab import Host
from oned.model.vm_states import State
from tests.cloud.tenants import Tenant, address, check_filters, reaches, succeeds

pytestmark = [pytest.mark.integration, pytest.mark.timeout(1500)]


def check_isolation(own: Tenant, other: Tenant, nic: int = 1) -> None:
    settle(lambda: not reaches(own.first, own.second, nic) and "a tenant's guests are cut off")
    assert not reaches(own.first, other.first, nic)
    assert not reaches(own.first, other.second, nic)


def check(alice: Tenant, bob: Tenant) -> None:
    """What must hold before and after each change."""
    check_isolation(alice, bob)
    check_isolation(bob, alice)
    check_filters(alice.first, alice.second)


def tunnels(host: Host) -> set[str]:
    lines = host.run("ip", "-brief", "link", "show", "type", "vxlan").splitlines()
    return {line.split()[0] for line in lines}


def test_tenants_stay_apart(cloud: Cloud, zone: Servers) -> None:
    here, there = cloud.lab.hosts
    alice = Tenant.create(cloud, zone, "alice", "192.0.2.10")
    bob = Tenant.create(cloud, zone, "bob", "192.0.2.20")
    check(alice, bob)
    assert tunnels(here) == tunnels(there) == {"eth0.3", "eth0.4"}
    assert succeeds(alice.first, "grep -qx 1450 /sys/class/net/eth1/mtu")  # from the NIC itself
    assert succeeds(alice.first, f"ping -c 1 -W 5 -s 4000 {address(alice.second)}")
    assert cloud.info("host", cloud.host_id(here)).findtext("TEMPLATE/GATEWAYS") == "YES"

    # Alice's guests swap hosts, so one bridge is deleted and then created again.
    alice.first.change("migrate", cloud.host_id(there), True)
    settle(lambda: tunnels(here) - {"eth0.4"})
    with alice.second.leader_killed("send", Moment.DURING):
        alice.second.call("migrate", cloud.host_id(here), True)
    assert f"one-{alice.second.vm}" in here.domains()
    check(alice, bob)

    with bob.first.leader_killed("relink", Moment.AFTER):
        cloud.call("vn.update", bob.network, "VLAN_ID = 5000", 1)
    settle(lambda: len(cloud.info("vn", bob.network).findall("UPDATED_VMS/ID")) != 2)
    assert tunnels(here) == tunnels(there) == {"eth0.3", "eth0.5000"}
    check(alice, bob)

    _attach_to_one_switch(cloud, alice, bob)
    check_isolation(alice, bob, nic=2)
    check_isolation(bob, alice, nic=2)
    assert alice.first.page()["boots"] == alice.second.page()["boots"] == 1
    check_switch_filters(cloud, alice)

    cloud.clear()
    settle(lambda: tunnels(here) | tunnels(there))
    assert not here.run("ovs-vsctl", "list", "Port", user="root")


def check_switch_filters(cloud: Cloud, tenant: Tenant) -> None:
    """Only with ping: the userspace datapath leaves the checksums of a guest's TCP unfinished."""
    first, second, spoofed = tenant.first, tenant.second, "198.51.100.99"
    network = int(cloud.info("vm", first.vm).findtext("TEMPLATE/NIC[NIC_ID='2']/NETWORK_ID", ""))

    def spoofs() -> bool:
        return succeeds(first, f"ping -c 1 -W 2 -I {spoofed} {address(second, 2)}")

    def turn(value: str) -> None:
        cloud.call("vn.update", network, f"OVS_FILTERING = {value}", 1)

    def wait_for_update() -> None:
        settle(lambda: len(cloud.info("vn", network).findall("UPDATED_VMS/ID")) != 2)

    def check_rules() -> None:
        settle(lambda: not reaches(first, second, 2) and "an allowed ping is lost")
        assert not reaches(second, first, 2)
        assert not spoofs()

    assert succeeds(first, f"ip address add {spoofed}/32 dev eth2")
    assert spoofs()
    with first.leader_killed("relink", Moment.AFTER):
        turn("YES")
    wait_for_update()
    assert not spoofs()
    assert reaches(second, first, 2)

    group = cloud.call("secgroup.allocate", "NAME = out RULE = [RULE_TYPE=OUTBOUND, PROTOCOL=ICMP]")
    first.call("attachsg", 2, group)
    first.call("detachsg", 2, 0)
    settle(lambda: "outdated" in first.call("firewall"))
    check_rules()

    # This guest's definition still has its own VLAN, which libvirt would give to a new tap.
    first.change("migrate", cloud.host_id(host := cloud.lab.hosts[0]), True)
    check_rules()
    openvswitch.restart(host)
    check_rules()
    first.change("snapshotrevert", first.change("snapshotcreate", "filtered"))
    assert "<tag id='4095'/>" in host.virsh("dumpxml", f"one-{first.vm}")
    check_rules()

    host.kill()
    host.heal()
    openvswitch.start(host)
    for guest in (first, second):
        cloud.wait_for_vm(guest.vm, State.POWEROFF)
        guest.error = cloud.info("vm", guest.vm).findtext(".//ERROR", "")
        guest.act("resume", State.RUNNING)
    settle(lambda: not guests.page(cloud.address(first.vm)) and "the guest is still booting", 600)
    assert succeeds(first, f"ip address add {spoofed}/32 dev eth2")
    check_rules()

    turn("NO")
    wait_for_update()
    assert spoofs()
    assert reaches(second, first, 2)


def _attach_to_one_switch(cloud: Cloud, *tenants: Tenant) -> None:
    """Only their VLAN tags keep these NICs apart. The first network is not filtered yet."""
    for host in cloud.lab.hosts:
        openvswitch.start(host)
    for number, tenant in enumerate(tenants, 1):
        text = f"""{openvswitch.ATTRIBUTES}
            VN_MAD = ovswitch_vxlan BRIDGE = switch PHYDEV = eth0 OUTER_VLAN_ID = 6000
            AUTOMATIC_VLAN_ID = YES AR = [TYPE = IP4, IP = 198.51.100.{number}0, SIZE = 9]
            FILTER_IP_SPOOFING = YES OVS_FILTERING = {"NO" if number == 1 else "YES"}"""
        network = cloud.ensure("vn", f"switch{number}", text, -1)
        for guest in (tenant.first, tenant.second):
            guest.change("attachnic", f"NIC = [NETWORK_ID = {network}]")
