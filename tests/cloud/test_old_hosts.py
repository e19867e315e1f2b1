"""Hosts with Debian 11, whose libvirt, QEMU, nftables and Python are the oldest that we support.

The imported tests are those that meet the most options of these programs in the least time.
"""

from __future__ import annotations

import pytest

from lab.cloudlab.cloud import Cloud, settle, vm_template
from lab.hostlab import guests
from tests.cloud import test_uefi
from tests.cloud.host_checks import OLD_RULES, assert_named, findings, limits
from tests.cloud.test_firewall import test_rules_survive_a_failover_and_a_reboot
from tests.cloud.test_guest_hotplug import test_attached_devices_migrate
from tests.cloud.test_snapshots import (
    test_a_running_guest_grows_and_goes_back,
    test_disk_snapshots_follow_the_vm_and_its_image,
)

__all__ = [
    "test_a_running_guest_grows_and_goes_back",
    "test_attached_devices_migrate",
    "test_disk_snapshots_follow_the_vm_and_its_image",
    "test_rules_survive_a_failover_and_a_reboot",
]

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

DEBIAN = (11,)


@pytest.mark.parametrize(("secure", "name"), [("NO", "4M.fd"), ("YES", "4M.ms.fd")])
def test_uefi_variables_are_in_the_directory_of_the_vm(
    cloud: Cloud, secure: str, name: str
) -> None:
    test_uefi.test_other_firmware_starts_with_variables_that_oneadmin_made(
        cloud,
        f"OS=[FIRMWARE=UEFI, FIRMWARE_SECURE={secure}]",
        "nvram.secure" if secure == "YES" else "nvram",
        f"OVMF/OVMF_VARS_{name}",
    )
    host = cloud.lab.hosts[1]
    (domain,) = host.domains()
    xml = host.virsh("dumpxml", domain)
    assert f"OVMF_CODE_{name}</loader>" in xml
    assert f"/{domain.removeprefix('one-')}/nvram" in xml


def test_the_check_names_the_version_that_a_feature_needs(cloud: Cloud) -> None:
    host = cloud.lab.hosts[0]
    reason = "No libvirt 9.0 or later, which a TPM needs"
    assert findings(cloud, host) == []
    assert f"It gets no VMs with a TPM: {reason}" in limits(cloud, host)
    template = vm_template(cloud.import_image("tiny", guests.tiny()))
    vm = cloud.call("vm.allocate", f"{template} TPM=[MODEL=tpm-tis]", False)
    settle(
        lambda: (
            reason not in (it := cloud.info("vm", vm).findtext(".//SCHED_MESSAGE", ""))
            and (it or "none")
        )
    )


def test_the_check_gives_rules_to_nft(cloud: Cloud) -> None:
    cloud.ensure("vn", "fw", "VN_MAD = fw FILTER_MAC_SPOOFING = YES AR = [TYPE=ETHER, SIZE=9]", -1)
    assert_named(cloud, cloud.lab.hosts[0], OLD_RULES)
