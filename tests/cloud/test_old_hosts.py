"""Hosts with Debian 11, whose libvirt, QEMU, nftables and Python are the oldest that we support.

Tests in other files run on them too, by ``also_on_old_hosts``: those that meet the most options of
these programs in the least time.
"""

import pytest

from lab.cloudlab.cloud import DATASTORES, Cloud, settle, vm_template
from lab.cloudlab.gates import JOURNAL
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers
from lab.hostlab import guests
from oned.model.vm_states import State
from tests.cloud.backup_cloud import INCREMENTAL, Vault
from tests.cloud.host_checks import OLD_RULES, assert_named, findings, limits

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

DEBIAN = (11,)


@pytest.mark.parametrize(("secure", "name"), [("NO", "4M.fd"), ("YES", "4M.ms.fd")])
def test_uefi_variables_are_in_the_directory_of_the_vm(
    cloud: Cloud, secure: str, name: str
) -> None:
    host = cloud.lab.hosts[1]
    template = vm_template(cloud.import_image("tiny", guests.tiny()), 128)
    vm = cloud.deploy(f"{template} OS=[FIRMWARE=UEFI, FIRMWARE_SECURE={secure}]", host)
    variables = f"{DATASTORES}/0/{vm}/{'nvram.secure' if secure == 'YES' else 'nvram'}"
    size = int(host.run("stat", "-Lc%s", f"/usr/share/OVMF/OVMF_VARS_{name}"))
    assert host.path(variables).stat().st_size == size
    assert f"complete {variables}" in host.run("grep", "-rh", "nvram", JOURNAL)
    xml = host.virsh("dumpxml", f"one-{vm}")
    assert f"OVMF_CODE_{name}</loader>" in xml
    assert f">{variables}</nvram>" in xml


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


@pytest.mark.parametrize(
    ("config", "needs"),
    [("", "needs libvirt 7.2 or later"), (INCREMENTAL, "needs libvirt 7.6 and QEMU 6.1 or later")],
    ids=["full", "incremental"],
)
def test_only_a_guest_that_is_off_is_backed_up(
    cloud: Cloud, zone: Servers, config: str, needs: str
) -> None:
    vault, image = Vault(cloud, "rsync"), cloud.import_image("linux", guests.linux())
    guest = Guest.boot(cloud, zone, vm_template(image, guests.LINUX_MEMORY_MB) + config)
    (guest.error,) = [it for it in limits(cloud, cloud.lab.hosts[1]) if needs in it]
    assert vault.back_up(guest) == {}
    guest.error = ""
    cloud.call("vm.update", guest.vm, "", 0)
    guest.act("poweroff-hard", State.POWEROFF)
    assert len(vault.back_up(guest)) == 1
    vault.clear()


def test_disks_move_live_only_with_the_guest(cloud: Cloud, zone: Servers) -> None:
    """On one host, a copy that lags would lose writes if the host died before the switch."""
    guest = Guest.boot(cloud, zone, vm_template(cloud.import_image("tiny", guests.tiny())))
    (other, home), shared = cloud.lab.hosts, cloud.system_datastore("shared", "shared")
    (guest.error,) = [it for it in limits(cloud, home) if "needs libvirt 8.0 or later" in it]
    guest.change("migrate", cloud.host_id(home), True, False, shared, 0)
    assert f"{DATASTORES}/0/{guest.vm}/disk.0" in home.virsh("domblklist", f"one-{guest.vm}")
    guest.error = ""
    cloud.call("vm.update", guest.vm, "", 0)
    for host, datastore, live in ((other, shared, True), (other, 0, False)):
        settle(lambda: "<ORDER>" in guest.call("orders"))
        guest.change("migrate", cloud.host_id(host), live, False, datastore, 0)
        disks = host.virsh("domblklist", f"one-{guest.vm}")
        assert f"{DATASTORES}/{datastore}/{guest.vm}/disk.0" in disks


def test_the_check_gives_rules_to_nft(cloud: Cloud) -> None:
    cloud.ensure("vn", "fw", "VN_MAD = fw FILTER_MAC_SPOOFING = YES AR = [TYPE=ETHER, SIZE=9]", -1)
    assert_named(cloud, cloud.lab.hosts[0], OLD_RULES)
