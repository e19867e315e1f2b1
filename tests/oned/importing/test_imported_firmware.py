"""An adopted guest keeps the firmware and TPM of its domain, whatever its template says."""

import pytest

from lab.opennebula import Database
from oned.resources.reactions import results
from oned.resources.vms.machine import firmware
from oned.resources.vms.model import Vm
from tests.oned.importing.disks import activated, next_boot, open_orders

RAW_TPM = {"RAW": {"DATA": "<devices><tpm><backend type='emulator'/></tpm></devices>"}}
TPM = "<devices><tpm model='tpm-tis'><backend type='emulator' version='2.0'/></tpm></devices>"
Q35 = "<type arch='x86_64' machine='pc-q35-jammy'/>"


def cloud_with(state="POWEROFF", **spec):
    cloud = Database()
    cloud.objects["DATASTORE"][1]["TEMPLATE"]["BRIDGE_LIST"] = "store"
    cloud.vm("it", host=cloud.host("node"), images=[cloud.image("os")], state=state, spec=spec)
    return cloud


def domain(xml):
    return [f"<domain><name>one-0</name>{xml}<features><acpi/></features></domain>"]


@pytest.mark.parametrize(
    ("described", "is_secure"),
    [
        ("<firmware><feature enabled='yes' name='secure-boot'/></firmware>", True),
        ("<firmware><feature enabled='no' name='secure-boot'/></firmware>", False),
        ("<loader secure='yes'/>", True),
        ("<loader>/usr/share/OVMF/OVMF_CODE_4M.ms.fd</loader>", True),
    ],
)
def test_secure_boot_and_the_tpm_of_a_default_are_kept(imported, described, is_secure):
    activated(zone := imported(cloud_with()))
    booted = next_boot(zone, definition=domain(f"<os firmware='efi'>{Q35}{described}</os>{TPM}"))
    assert booted.xpath("os//@enabled") == ["yes" if is_secure else "no"] * 2
    assert booted.findtext("os/nvram").endswith("/0/one-0_VARS.fd")
    assert booted.xpath("devices/tpm/@model") == ["tpm-tis"]


def test_a_tpm_in_raw_stays_there(imported):
    activated(zone := imported(cloud_with(**RAW_TPM)))
    assert "Its TPM is in RAW" in str(zone.findings("note"))
    assert next_boot(zone, definition=domain(TPM)).xpath("//tpm/backend/@type") == ["emulator"]
    assert not firmware.state_files(Vm.load(zone.database, 0))


@pytest.mark.parametrize("source", ["HOST", "CLUSTER", "RAW"])
def test_the_dry_run_names_a_running_guest_with_any_tpm(imported, source):
    cloud = cloud_with("RUNNING", **(RAW_TPM if source == "RAW" else {}))
    if source != "RAW":
        cloud.objects[source][0]["TEMPLATE"]["TPM"] = {"MODEL": "tpm-crb"}
    assert "runs with a TPM" in str(imported(cloud).findings("note"))


def test_a_firmware_that_cannot_be_kept_fails_the_adoption(imported):
    activated(zone := imported(cloud_with()))
    definition = domain("<os><loader type='pflash'>/opt/own.fd</loader></os>")
    details = {"definition": definition, "thin": [], "reserved": {}}
    zone.decide(results.finish, open_orders(zone)["vm-0"], {"outcome": "done", "details": details})
    assert "/opt/own.fd cannot be kept" in Vm.load(zone.database, 0).template.get("ERROR")


def test_a_running_guest_records_the_machine_of_its_domain(imported):
    activated(zone := imported(cloud_with("RUNNING")))
    next_boot(zone, definition=domain(f"<os>{Q35}</os>"))
    assert Vm.load(zone.database, 0).spec.vector("OS")["BOOTED_MACHINE"] == "pc-q35-jammy"
