"""Hotplug: the database follows what the guest has, and a persistent disk keeps its writes."""

from proof.mutants.faults import OPERATIONS
from proof.mutants.mutant import Edit, Mutant

_ATTACH, _DETACH = f"{OPERATIONS}.disk_attach", f"{OPERATIONS}.disk_detach"
_CONTRACT = "tests/cloud/test_device_contract.py::test"

MUTANTS = (
    Mutant(
        "interrupted-attach-not-inspected",
        "A disk that the guest has got stays attached, whatever recover was told.",
        (Edit(_ATTACH, "return self.find if self.may", "return self.delete if self.may"),),
        runs="disk-attach-interrupted",
    ),
    Mutant(
        "failed-attach-keeps-the-disk",
        "A disk that the guest did not get leaves the VM.",
        (Edit(_ATTACH, "orders.is_attached(result, default=True)", "True"),),
        runs="disk-attach-fails",
    ),
    Mutant(
        "detached-disk-not-saved",
        "A persistent disk is deleted only after it was saved.",
        (
            Edit(
                _DETACH,
                'self.is_disposable = result["outcome"] == "done"',
                "self.is_disposable = True",
            ),
        ),
        runs="disk-detach-unsaved",
    ),
    Mutant(
        "lease-freed-under-the-guest",
        "A NIC keeps its lease until the guest has released it.",
        (Edit(f"{OPERATIONS}.nic_detach", "orders.is_attached(result, default=False)", "False"),),
        runs="nic-detach-ignored",
    ),
    Mutant(
        "unplug-not-awaited",
        "A request to unplug a device does not prove that it is gone.",
        (Edit("oned.agent.actions.devices", "next_request = clock() + _REQUEST_SECONDS", "break"),),
        runs="nic-detach-ignored",
    ),
    Mutant(
        "recover-skips-the-save",
        "Recovering with --success does not lose a persistent disk's writes.",
        (Edit(_DETACH, 'self.save if run.step == "save"', 'self.delete if run.step == "save"'),),
        runs="tests/oned/resources/vms/operations/test_hotplug.py::test_recover_never_skips_a_save",
    ),
    Mutant(
        "device-plugged-twice",
        "A repeated order finds the device that the first one attached.",
        (Edit("oned.agent.actions.devices", "if _match(present, xml) is None:", "if True:"),),
        runs=f"{_CONTRACT}_a_disk_is_safe_until_it_is_unplugged[simulated]",
    ),
    Mutant(
        "leftover-disk-reused",
        "A new disk never has the data of a former disk with its ID.",
        (Edit("oned.agent.actions.single_disks", 'if not attempt.noted("vacated"):', "if False:"),),
        runs=f"{_CONTRACT}_a_leftover_disk_is_moved_aside[simulated]",
    ),
)
