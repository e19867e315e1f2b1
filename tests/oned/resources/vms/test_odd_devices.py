"""Legal but odd devices: a console that was removed, and two NICs with one MAC."""

from oned import fsck
from tests.oned.resources.support.scheduling_zone import Zone, parse


def test_fsck_accepts_the_port_of_a_removed_console(known):
    zone = Zone(known)
    vm = zone.deploy("GRAPHICS=[TYPE=VNC]")
    zone.call("vm.updateconf", vm, parse("OS=[ARCH=x86_64]"), 0)
    for action in ("poweroff", "resume"):
        zone.run()
        zone.call("vm.action", action, vm)
    zone.run()
    assert not zone.shown("vm", vm, "TEMPLATE/GRAPHICS")
    assert not [it.text for it in fsck.check(known) if "VNC" in it.text]


def test_two_nics_with_one_mac_get_a_warning(known):
    zone = Zone(known)
    for name in "ab":
        text = f"NAME={name} VN_MAD=bridge BRIDGE=br{name} AR=[TYPE=IP4, IP=10.0.0.1, SIZE=2]"
        zone.call("vn.allocate", parse(text), -1)
    vm = zone.call("vm.allocate", parse("CPU=1 MEMORY=64 NIC=[NETWORK=a] NIC=[NETWORK=b]"), True)
    assert "NICs 0 and 1 have the same MAC" in zone.call("vm.info", vm, False)
