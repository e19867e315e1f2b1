"""Questions for a floating IP between real kernels' interfaces, in network namespaces."""

import os
import subprocess
from contextlib import ExitStack, closing
from ipaddress import ip_address, ip_interface

import pytest

from lab.processes import wait_until
from lab.zonelab.machines import Site
from oned.leader_hooks import neighbours, netlink
from oned.leader_hooks.addresses import Floating
from oned.leader_hooks.inquiry import Inquiry

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(os.geteuid() != 0, reason="a network namespace needs root"),
]

IPV4, IPV6 = "203.0.113.200/24", "2001:db8::ffff:100/64"
INTERFACES = {
    "plain": ("link set clients down", "link set clients name front"),
    "bridge": ("link add front type bridge", "link set clients master front"),
    "macvlan": ("link add front link clients type macvlan",),
}


class Machine:
    """Has an interface without any address, not even a link-local one."""

    def __init__(self, namespace, kind, address):
        self.namespace = namespace
        namespace.ip("address flush clients", *INTERFACES[kind])
        namespace.ip("link set front addrgenmode none", "link set front up")
        self.inquiry = Inquiry(Floating("front", ip_interface(address)))

    def observe(self):
        with self.namespace.entered():
            return self.inquiry.observe(leads=True, has_peers=True)

    def ip(self, words):
        with self.namespace.entered():
            return subprocess.check_output(["ip", *words.split()], text=True)

    def until_answered_by(self, holder):
        """The holder's other interfaces may answer too, such as the parent of a macvlan."""
        own = holder.observe()
        machine = {own.mac, *own.other_macs}
        wait_until(lambda: {own.mac} <= self.observe().answers <= machine, "answered", 10)


@pytest.fixture
def machines():
    with ExitStack() as stack:
        site = stack.enter_context(closing(Site("abc")))

        def build(kind, address):
            built = [Machine(namespace, kind, address) for namespace in site.machines.values()]
            for machine in built:
                stack.callback(machine.inquiry.close)
            return built

        yield build


@pytest.mark.parametrize("address", [IPV4, IPV6])
@pytest.mark.parametrize("kind", INTERFACES)
def test_the_holder_answers_and_askers_hear_each_other(machines, kind, address):
    holder, first, second = machines(kind, address)
    wait_until(lambda: second.observe().mac in first.observe().askers, "heard", 10)
    assert not first.observe().answers
    with holder.namespace.entered():
        netlink.put("front", ip_interface(address), None)
    first.until_answered_by(holder)
    assert (holder.observe().holds, first.observe().holds) == (True, False)
    assert second.ip("neighbour") == ""


def test_questions_do_not_fail_a_scripts_duplicate_address_detection(machines):
    holder, asker, _ = machines("plain", IPV6)
    holder.ip(f"address add {IPV6} dev front")
    asker.until_answered_by(holder)


def test_an_interface_may_be_replaced_and_the_address_be_on_another(machines):
    holder, asker, _ = machines("bridge", IPV4)
    holder.ip(f"address add {IPV4} dev servers")
    assert holder.observe().holds_elsewhere
    asker.until_answered_by(holder)
    asker.namespace.ip("link delete front", *INTERFACES["bridge"], "link set front up")
    asker.observe()
    asker.until_answered_by(holder)


def test_an_ipv6_floating_ip_is_no_source_and_still_expires(machines):
    holder, _, _ = machines("plain", IPV6)
    holder.ip("address add 2001:db8::1/64 dev front nodad")
    with holder.namespace.entered():
        netlink.put("front", ip_interface(IPV6), 1, route=False)
    assert " src 2001:db8::1 " in holder.ip("route get 2001:db8::ffff:101")
    wait_until(lambda: not holder.observe().holds, "expired", 10)


@pytest.mark.parametrize("ip", [ip_address("192.0.2.9"), ip_address("2001:db8::9")])
def test_announcements_short_frames_and_other_addresses_are_ignored(ip):
    question = neighbours.request(b"sender", ip, ())
    assert neighbours.parse(question, ip) == (b"sender", False)
    assert neighbours.parse(question, ip + 1) is None
    for frame in (question[:40], b"", *neighbours.announcements(b"sender", ip)):
        assert neighbours.parse(frame, ip) is None
