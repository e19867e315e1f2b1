"""A guest with Secure Boot and a TPM keeps its UEFI variables and TPM state wherever it goes."""

import re

import pytest

from lab.cloudlab.cloud import DATASTORES, MIGRATABLE, Cloud, settle, vm_template
from lab.cloudlab.gates import JOURNAL, Moment
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers
from lab.hostlab import guests
from lab.hostlab.lab import Host
from oned.model.vm_states import State

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

MACHINE = "OS = [FIRMWARE = UEFI, FIRMWARE_SECURE = YES]\nTPM = [MODEL = tpm-crb]\n"


class Counters:
    """The guest increments both of its counters for each request."""

    def __init__(self, cloud: Cloud, zone: Servers, storage: str, extra: str = "") -> None:
        template = vm_template(cloud.import_image("uefi", guests.uefi()), guests.UEFI_MEMORY_MB)
        datastore = cloud.system_datastore(storage, storage)
        self.guest = Guest.boot(cloud, zone, template + MIGRATABLE + MACHINE + extra, datastore)
        self.last = self.read()

    def read(self) -> dict:
        page = guests.wait_for_page(self.guest.cloud.address(self.guest.vm), 300)
        assert page["secure_boot"] == 1
        assert int(page["pcr7"], 16)
        return page

    def have_grown(self, *, rebooted: bool) -> None:
        before, self.last = self.last, self.read()
        assert self.last["tpm"] > before["tpm"]
        assert self.last["uefi"] > before["uefi"]
        assert (self.last["boot_id"] != before["boot_id"]) == rebooted
        assert rebooted or self.last["pcr7"] == before["pcr7"]


def migrate(guest: Guest, host: Host, *, live: bool = False, datastore: int = -1) -> None:
    guest.call("migrate", guest.cloud.host_id(host), live, False, datastore, 0)


def wait_for_emulators(cloud: Cloud, *counts: int) -> None:
    def running() -> tuple[int, ...]:
        return tuple(it.run("ps", "-eo", "args").count("swtpm socket") for it in cloud.lab.hosts)

    settle(lambda: (found := running()) != counts and f"swtpm processes: {found}")


def test_the_state_moves_between_local_datastores(cloud: Cloud, zone: Servers) -> None:
    counters = Counters(cloud, zone, "local")
    guest, (first, second) = counters.guest, cloud.lab.hosts
    with guest.leader_killed("receive", Moment.AFTER):
        migrate(guest, first, live=True)
    counters.have_grown(rebooted=False)
    wait_for_emulators(cloud, 1, 0)

    migrate(guest, first, datastore=0)
    guest.wait()
    counters.have_grown(rebooted=False)

    guest.act("poweroff-hard", State.POWEROFF)
    migrate(guest, second)
    guest.wait()
    guest.act("undeploy", State.UNDEPLOYED)
    wait_for_emulators(cloud, 0, 0)
    guest.act("resume", State.RUNNING)
    counters.have_grown(rebooted=True)


def test_the_state_moves_between_local_and_shared_storage(cloud: Cloud, zone: Servers) -> None:
    counters = Counters(cloud, zone, "local")
    guest, (first, second) = counters.guest, cloud.lab.hosts
    shared = cloud.system_datastore("shared", "shared")
    for host, datastore, live in (
        (first, shared, True),
        (second, 0, True),
        (second, shared, False),
        (first, 0, False),
        (second, shared, True),
    ):
        settle(lambda: "<ORDER>" in guest.call("orders"))
        migrate(guest, host, live=live, datastore=datastore)
        guest.wait()
        counters.have_grown(rebooted=False)
        variables = f"<nvram[^>]*>{DATASTORES}/{datastore}/{guest.vm}/nvram.secure<"
        assert re.search(variables, host.virsh("dumpxml", f"one-{guest.vm}"))
    wait_for_emulators(cloud, 0, 1)
    guest.act("poweroff-hard", State.POWEROFF)
    guest.act("resume", State.RUNNING)
    counters.have_grown(rebooted=True)


def test_the_state_on_shared_storage_survives_its_host(cloud: Cloud, zone: Servers) -> None:
    counters = Counters(cloud, zone, "shared", "HA_POLICY = RESTART")
    guest, first = counters.guest, cloud.lab.hosts[0]
    migrate(guest, first, live=True)
    guest.wait()
    counters.have_grown(rebooted=False)
    wait_for_emulators(cloud, 1, 0)

    first.kill()
    try:
        settle(lambda: cloud.call("host.fenced", cloud.host_id(first)) is None)
        counters.have_grown(rebooted=True)
    finally:
        first.heal()


def test_raw_xml_that_libvirt_would_skip_fails_the_boot(cloud: Cloud) -> None:
    raw = "<devices><watchdog model='i6300esb' acton='reset'/></devices>"
    template = vm_template(cloud.import_image("tiny", guests.tiny()))
    vm = cloud.call("vm.allocate", f'{template} TPM=[MODEL=tpm-tis] RAW=[DATA="{raw}"]', False)
    cloud.wait_for_vm(vm, State.BOOT_FAILURE)
    assert "failed to validate" in cloud.info("vm", vm).findtext(".//ERROR", "")
    wait_for_emulators(cloud, 0, 0)


@pytest.mark.parametrize(
    ("machine", "variables", "template"),
    [
        ("OS=[FIRMWARE=UEFI]", "nvram", "OVMF/OVMF_VARS_4M.fd"),
        ("OS=[FIRMWARE=UEFI, FIRMWARE_SECURE=YES]", "nvram.secure", "OVMF/OVMF_VARS_4M.ms.fd"),
        (
            "OS=[FIRMWARE=/usr/share/OVMF/OVMF_CODE_4M.fd]",
            "nvram.OVMF_CODE_4M.fd",
            "OVMF/OVMF_VARS_4M.fd",
        ),
        ("OS=[FIRMWARE=/usr/share/OVMF/OVMF_CODE.fd]", "nvram.OVMF_CODE.fd", "OVMF/OVMF_VARS.fd"),
        (
            "OS=[ARCH=aarch64] GRAPHICS=[TYPE=VNC] TPM=[MODEL=tpm-tis]",
            "nvram",
            "AAVMF/AAVMF_VARS.fd",
        ),
    ],
)
def test_other_firmware_starts_with_variables_that_oneadmin_made(
    cloud: Cloud, machine: str, variables: str, template: str
) -> None:
    """With root_squash, libvirt could not create them."""
    host = cloud.lab.hosts[1]
    if template == "OVMF/OVMF_VARS.fd" and host.debian > 12:
        pytest.skip("only Debian 12 has firmware of 2 MB")
    size = int(host.run("stat", "-Lc%s", f"/usr/share/{template}"))
    vm = cloud.deploy(vm_template(cloud.import_image("tiny", guests.tiny()), 128) + machine, host)
    assert host.path(f"{DATASTORES}/0/{vm}/{variables}").stat().st_size == size
    assert f"complete {DATASTORES}/0/{vm}/{variables}" in host.run("grep", "-rh", "nvram", JOURNAL)
