"""Restores: deleting orders, records, the comparison, silent hosts and reclaiming."""

from proof.mutants.mutant import RESTORES, Edit, Mutant

_COMPARISON = "oned.resources.zone.restores"
_SILENT_HOSTS = "tests/oned/resources/zone/test_silent_hosts.py"
_RECLAIMING = "oned.resources.zone.reclaiming"


def _mutant(
    name: str, breaks: str, module: str, old: str, new: str, *, runs: str = RESTORES
) -> Mutant:
    return Mutant(name, breaks, (Edit(module, old, new),), runs=runs)


MUTANTS = (
    _mutant(
        "unknown-disk-deleted",
        "An order deletes only the files that it expects.",
        "oned.agent.storage.unexpected",
        'if name in expected["disks"] or',
        'if name.startswith("disk.") or',
    ),
    _mutant(
        "record-never-replaced",
        "A newer record of a VM replaces the older one.",
        "oned.agent.records.writing",
        "present.stamp.applied <= stamp.applied",
        "present.stamp.applied >= stamp.applied",
    ),
    _mutant(
        "moved-vm-agrees",
        "A VM whose record has another home differs.",
        f"{_COMPARISON}.verdicts",
        "moves += contrast.of_place(known, expected)",
        "pass",
    ),
    _mutant(
        "later-devices-not-compared",
        "A VM whose record has other disks or NICs differs.",
        f"{_COMPARISON}.verdicts",
        "changes += contrast.of_definition(self._call, _unlocked(known, case), expected)",
        "pass",
    ),
    _mutant(
        "later-address-not-held",
        "The addresses of a VM that differs are held.",
        f"{_COMPARISON}.reservations",
        "editor.take(index, HELD)",
        "pass",
    ),
    _mutant(
        "leased-while-a-host-is-silent",
        "No address is leased that a guest on a silent host may have.",
        "oned.resources.networks.restore_guard",
        "raise comparison.refusal(call, risk, awaited)",
        "pass",
    ),
    _mutant(
        "started-while-a-host-is-silent",
        "No VM starts that may be running on a silent host.",
        "oned.resources.vms.lifecycle.restore_guard",
        "if not comparison.is_open(call.reader):",
        "if comparison.is_open(call.reader):",
        runs=f"{_SILENT_HOSTS}::test_only_a_vm_that_could_run_there_waits",
    ),
    _mutant(
        "reclaimed-without-its-leases",
        "A reclaimed VM gets the leases of its NICs.",
        f"{_RECLAIMING}.decision",
        "addresses.book(intake)",
        "pass",
    ),
    _mutant(
        "reclaimed-vm-counted-twice",
        "Reclaiming refunds the quota of the version that it replaces.",
        f"{_RECLAIMING}.decision",
        "usage.refund(draft, vm.uid, vm.gid, demand.usage(draft.call, vm))",
        "pass",
    ),
)
