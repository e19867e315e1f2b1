"""An installed UEFI guest gets its variables and its TPM back from a backup."""

import hmac
import json
from base64 import b64decode, b64encode
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from lab.cloudlab.cloud import DATASTORES, Cloud, settle, vm_template
from lab.cloudlab.gates import JOURNAL, Moment
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers
from lab.hostlab import guests
from oned.agent.protocol.devices import TPM_STATE
from oned.model.vm_states import State
from tests.cloud.backup_cloud import Vault, qemu

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

MACHINE = """
    OS = [FIRMWARE = UEFI, FIRMWARE_SECURE = YES] TPM = [MODEL = tpm-crb]
    BACKUP_CONFIG = [MODE = INCREMENT, KEEP_LAST = 2]
"""


def boot(cloud: Cloud, zone: Servers, disk: Path, directory: Path) -> Guest:
    """Start a VM from a qcow2 copy of ``disk``, so that it can have increments."""
    qemu("img", "convert", "-O", "qcow2", disk, copy := directory / f"{directory.name}.qcow2")
    image = cloud.import_image(directory.name, copy)
    return Guest.boot(cloud, zone, vm_template(image, guests.UEFI_MEMORY_MB) + MACHINE)


def counters(guest: Guest) -> tuple[int, int]:
    """Increment the counters in the guest's TPM and UEFI variables, and return them."""
    page = guests.wait_for_page(guest.cloud.address(guest.vm), 300)
    return page["tpm"], page["uefi"]


def files_of(guest: Guest) -> list[Path]:
    """Return the paths of a VM's TPM state and UEFI variables."""
    directory = guest.cloud.lab.hosts[1].path(f"{DATASTORES}/0/{guest.vm}")
    return [directory / TPM_STATE, directory / "nvram.secure"]


def state_of(guest: Guest) -> list[bytes]:
    return [path.read_bytes() for path in files_of(guest)]


def test_a_lost_guest_returns_with_its_boot_entry_and_its_tpm(
    cloud: Cloud, zone: Servers, tmp_path: Path
) -> None:
    vault = Vault(cloud, "restic")
    guest = boot(cloud, zone, guests.uefi(), tmp_path)
    counters(guest)
    installed = {"folders": "/esp/EFI/debian"}
    settle(lambda: guests.page(cloud.address(guest.vm), "/cgi-bin/install") != installed)
    (backup,) = vault.back_up(guest)
    in_tpm, in_variables = counters(guest)
    with guest.leader_killed("capture", Moment.AFTER):
        guest.call("backup", -1, False)
    counters(guest)
    guest.act("poweroff-hard", State.POWEROFF)
    assert vault.back_up(guest) == {backup: [1, 2]}

    newest = state_of(guest)
    guest.change("restore", backup, 1, -1)
    assert not set(state_of(guest)) & set(newest)
    with guest.leader_killed("restore-disks", Moment.AFTER):
        guest.call("restore", backup, 2, -1)
    assert state_of(guest) == newest

    guest.act("terminate-hard", State.DONE)
    template, _ = vault.restore_as_new(backup, cloud.find("datastore", "lab"), "INCREMENT_ID=1")
    copy = Guest(cloud, zone, cloud.call("template.instantiate", template, "", False, "", False))
    copy.wait()
    restored_tpm, restored_variables = counters(copy)
    # A request that timed out may have counted too, but then in both.
    assert restored_tpm - in_tpm == restored_variables - in_variables > 0
    vault.clear()


def test_the_tpm_is_stored_only_encrypted_and_its_loss_blocks_no_restore(
    cloud: Cloud, zone: Servers, tmp_path: Path
) -> None:
    vault = Vault(cloud, "rsync")
    guest = boot(cloud, zone, guests.tiny(), tmp_path)
    guest.act("poweroff-hard", State.POWEROFF)
    tpm, variables = state_of(guest)
    (backup,) = vault.back_up(guest)
    (stored,) = vault.directory(guest).glob("*/vm.firmware")
    fields = json.loads(stored.read_text())

    # The manual's recipe decrypts it, with another implementation.
    one_key = (zone.local.directory / "one_key").read_bytes()
    key = hmac.digest(one_key[:32], f"tpm of vm {guest.vm}".encode(), "sha256")
    encrypted = b64decode(fields["tpm"])
    assert AESGCM(key).decrypt(encrypted[:12], encrypted[12:], None) == tpm

    def restore(disk_id: int = -1) -> list[bytes]:
        """Overwrite the VM's state, restore the backup, and return the state."""
        for path in files_of(guest):
            path.write_bytes(b"newer")
        guest.call("restore", backup, -1, disk_id)
        cloud.wait_for_vm(guest.vm, State.POWEROFF)
        assert not list(files_of(guest)[0].parent.glob("*.part-*"))
        return state_of(guest)

    def error() -> str:
        return cloud.info("vm", guest.vm).findtext("USER_TEMPLATE/ERROR", "")

    assert (restore(), error()) == ([tpm, variables], "")
    assert restore(disk_id=0) == [b"newer", b"newer"]
    for root in (stored.parent, cloud.lab.hosts[1].path(JOURNAL), *zone.state_directories()):
        contents = b"".join(path.read_bytes() for path in root.rglob("*") if path.is_file())
        assert contents
        assert not any(secret in contents for secret in (tpm, b64encode(tpm), key.hex().encode()))

    stored.write_text(json.dumps(fields | {"tpm": b64encode(encrypted[:-1]).decode()}))
    assert restore() == [b"newer", variables]
    assert "needs another one_key. The VM keeps its own TPM" in error()
    stored.write_text(json.dumps(fields | {"variables_kind": "other"}))
    assert restore() == [tpm, b"newer"]
    assert "another OS/FIRMWARE" in error()
    stored.write_text("[]")
    assert restore() == [b"newer", b"newer"]
    assert "vm.firmware is damaged" in error()
    stored.unlink()  # Older releases and OpenNebula wrote none.
    assert restore() == [b"newer", b"newer"]
    assert "The backup has no TPM state" in guest.call("log")
    vault.clear()
