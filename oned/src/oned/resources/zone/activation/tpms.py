"""The survey's check that the hosts can run the TPMs of the imported VMs.

OpenNebula lets libvirt run swtpm. Here the agent does, which asks more of a host.
"""

import re
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence

from oned.agent.protocol import tpm_setup
from oned.model.calls.call import Call
from oned.model.calls.slices import Steps
from oned.resources.vms.machine import firmware
from oned.resources.vms.model import Vm
from oned.resources.zone.activation import vm_files

SCRIPT = f"""\
command -v swtpm >/dev/null || echo 'tpm missing'
virsh -q -c qemu:///system version --daemon </dev/null | sed -n 's/.*daemon: /tpm libvirt /p'
[ ! -e {tpm_setup.PROFILE} ] || [ -e {tpm_setup.DISABLED_PROFILE} ] ||
    grep -qs /monitor.sock {tpm_setup.LOCAL_RULES} {tpm_setup.PROFILE} || echo 'tpm confined'
"""
"""Prints what ``fault`` evaluates. It does not try to run swtpm, because it must write nothing."""


def fault(lines: Sequence[str]) -> str:
    """Return why a host cannot run TPMs, or "" if it can.

    ``lines`` are what ``SCRIPT`` has printed there after the keyword tpm.
    """
    for line in lines:
        if version := re.match(r"libvirt (\d{1,9})\.(\d{1,9})", line):
            if old := tpm_setup.too_old((int(version[1]), int(version[2]))):
                return old
    if "missing" in lines:
        return "swtpm is not installed"
    return f"AppArmor confines swtpm. {tpm_setup.ALLOW}" if "confined" in lines else ""


def check(
    call: Call, oids: Iterable[int], faults: Mapping[str, str], homes: Mapping[int, str]
) -> Steps[list[str]]:
    """Return a message for each host that would have to run a VM's TPM, but cannot.

    ``oids`` are the IDs of the VMs, and ``homes`` maps them to their hosts' names. ``faults`` maps
    a host's name to the reason why it cannot run TPMs, or to "". A VM without a host is reported
    only if no host can. The generator yields the cost of each step, so that the server can pause.
    """
    affected: defaultdict[str, list[int]] = defaultdict(list)
    anywhere = min(faults) if faults and all(faults.values()) else ""
    for oid in oids:
        if faults.get(name := homes.get(oid, anywhere)):
            vm = Vm.load(call.reader, oid)
            if vm and not vm.read_only and firmware.tpm_model(vm):
                affected[name].append(oid)
            yield vm_files.COST
    return [
        f"{name} cannot run the TPM of VM {vms[0]}"
        + (f" and {len(vms) - 1} more" if vms[1:] else "")
        + f": {faults[name]}"
        for name, vms in sorted(affected.items())
    ]
