"""Attaching a NIC with NETWORK_MODE = auto, as Terraform does."""

import pytest

from oned.model.calls.failures import Failure
from tests.oned.resources.support.decisions import ALICE
from tests.oned.resources.support.scheduling_zone import Zone, parse


def test_each_nic_gets_the_best_network_with_a_free_lease(known):
    zone = Zone(known)
    for n in (0, 1):
        text = f"NAME=n{n} VN_MAD=bridge SPEED={n} AR=[TYPE=IP4, IP=10.0.{n}.1, SIZE=1]"
        zone.call("vn.allocate", parse(text), -1)
    zone.call("vm.allocate", parse("CPU=1 MEMORY=64 CONTEXT=[NETWORK=YES]"), False, caller=ALICE)
    zone.call("vm.deploy", 0, 0, False, 0, "")

    def attach():
        zone.run()
        nic = parse("NIC=[NETWORK_MODE=auto, SCHED_RANK=SPEED]")
        zone.call("vm.attachnic", 0, nic, caller=ALICE)

    attach()
    attach()
    with pytest.raises(Failure, match="No network for NIC 2"):
        attach()
    assert zone.shown("vm", 0, "//NIC/IP") == ["10.0.1.1", "10.0.0.1"]
    assert zone.shown("vm", 0, "//NIC/NETWORK_MODE") == ["auto", "auto"]
    assert zone.shown("user", 2, "NETWORK_QUOTA//LEASES_USED") == ["1", "1"]
