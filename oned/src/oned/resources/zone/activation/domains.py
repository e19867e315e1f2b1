"""Rehearses the adoption of each VM with its real libvirt domain, before the zone is activated.

The survey's first script prints the *definitions*: the domains that OpenNebula has started. The
adoption's own code then judges each one, and derives the domain of the VM's next boot. A second
script gives these *trials* to the libvirt of their hosts, and looks at the UEFI variables and TPM
states that the adoption would copy. Nothing is stored or started.
"""

import re
import zlib
from base64 import b64decode
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from shlex import quote
from typing import NamedTuple

from lxml import etree

from oned.agent.protocol import CHECKPOINT, adoption, capabilities
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure
from oned.model.calls.slices import Steps
from oned.model.vm_states import State
from oned.resources.hosts.model import Host
from oned.resources.vms import domain
from oned.resources.vms.adoption import imported, imported_hardware
from oned.resources.vms.lifecycle import work
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import stored_files, volumes
from oned.resources.zone.activation import firmware_files, vm_files
from oned.template import warnings

TRIALS_MAX = 100
"""The most different domains that are tried on one host. VMs with the same hardware share one."""
_BYTES_MAX = 1 << 20
_REFUSAL = re.compile(f"{capabilities.REFUSAL}|not supported|XML error|failed to validate")
_COST = 8 * vm_files.COST

_PRINTER = rf"""
import base64, glob, os, re, subprocess, sys, zlib
running, base, *vms = sys.argv[1:]
dumps = ";".join("dumpxml one-" + vm for vm in vms if "one-" + vm in running.split())
virsh = ["virsh", "-q", "-c", "qemu:///system", dumps]
output = subprocess.run(virsh, stdout=subprocess.PIPE).stdout if dumps else b""
live = re.findall(rb"(?ms)^(<domain .*?<name>one-(\d+)<.*?^</domain>)", output)
live = dict((vm.decode(), xml) for xml, vm in live)
for vm in vms:
    paths = [it for it in glob.glob(glob.escape(base + "/" + vm) + "/deployment.*")
             if it.rpartition(".")[2].isdecimal()]
    paths.sort(key=lambda it: int(it.rpartition(".")[2]))
    paths += filter(os.path.isfile, [base + "/" + vm + "/checkpoint"])
    try:
        xml = live.get(vm) or open(paths[-1], "rb").read({_BYTES_MAX})
    except (IndexError, OSError):
        continue
    xml = xml[max(xml.find(b"<domain"), 0):].partition(b"\0")[0]
    folder = os.fsencode(base + "/" + vm + "/")
    found = [it for files in (b"*", b"tpm/*") for it in glob.glob(glob.escape(folder) + files)]
    names = b"\0".join(it[len(folder):] for it in found)
    packed = (base64.b64encode(zlib.compress(it)).decode() for it in (xml, names))
    print("definition", vm, int(vm in live), *packed)
"""
SCRIPT = f'definitions() {{ python3 -c {quote(_PRINTER)} "$domains" "$@" </dev/null; }}\n'
"""Prints the definitions of VMs, given their datastore's directory and their IDs.

As in the adoption, each comes from the running domain, else its checkpoint, else its last boot.
The names of the files in the VM's directory follow it.
"""

_TRY = """\
export LC_ALL=C
give() { printf %s "$xml" | virsh -q "$@" /proc/self/fd/0 2>&1; }
try() {
    xml=$3
    errors=$(give -c qemu:///system domxml-to-native qemu-argv) && errors=$([ "$2" = 0 ] ||
        give -c test:///default define --validate | sed -n '/failed to validate/,$p')
    [ -z "$errors" ] || echo "refusal $1 $(echo "$errors" | tr '\\n' ' ' | cut -c1-1000)"
}
"""


class _Trial(NamedTuple):
    xml: str
    validate: bool


@dataclass
class Rehearsal:
    """The outcome for all VMs.

    ``trials`` has the IDs of the VMs, by host name and domain. ``sources`` are by host name too.
    """

    problems: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    trials: defaultdict[str, dict[_Trial, list[int]]] = field(
        default_factory=lambda: defaultdict(dict)
    )
    sources: defaultdict[str, list[firmware_files.Source]] = field(
        default_factory=lambda: defaultdict(list)
    )


def rehearse(call: Call, lines: Iterable[str]) -> Steps[Rehearsal]:
    """Adopt a copy of each VM whose definition is in ``lines``, yielding the cost of each step.

    ``lines`` are what ``SCRIPT`` has printed after the keyword definition.
    """
    rehearsal = Rehearsal()
    matches = filter(None, (re.fullmatch(r"(\d{1,9}) ([01]) (\S+) ?(\S*)", it) for it in lines))
    for oid, match in sorted({int(match[1]): match for match in matches}.items()):
        vm = Vm.load(call.reader, oid)
        # Other checks name the obstacles in a VM's attributes.
        if vm and vm.record and not vm.read_only and not any(imported.obstacles(vm, call.view)):
            xml, names = _decoded(match[3]), _decoded(match[4]).split("\0")
            try:
                _adopt(call, vm, xml, names, rehearsal, is_running=match[2] == "1")
            except Failure as failure:
                rehearsal.notes.append(f"The domain of VM {oid} was not tried: {failure.text}")
        yield _COST
    for name, trials in rehearsal.trials.items():
        if untried := sum(map(len, [*trials.values()][TRIALS_MAX:])):
            rehearsal.notes.append(f"The domains of {untried} more VMs on {name} were not tried")
    return rehearsal


def script(trials: Iterable[_Trial]) -> str:
    """Return the script that prints the number and errors of each trial that libvirt refuses."""
    return _TRY + "".join(
        f"try {number} {trial.validate:d} {quote(trial.xml)}\n"
        for number, trial in zip(range(TRIALS_MAX), trials, strict=False)
    )


def refusals(
    name: str, trials: Mapping[_Trial, list[int]], lines: Sequence[str]
) -> Iterator[tuple[str, bool]]:
    """Yield a message for each trial that the host ``name`` refused, and whether that is certain.

    ``lines`` are what ``script`` has printed after the keyword refusal. An unknown error may come
    from the trial and not from the VM, so it should not prevent the activation.
    """
    errors = dict(line.partition(" ")[::2] for line in lines)
    for number, (first, *others) in enumerate(trials.values()):
        if error := errors.get(str(number)):
            is_certain = bool(_REFUSAL.search(error))
            vms = f"VM {first}" + (f" and {len(others)} more" if others else "")
            message = (
                f"{vms} {'would' if is_certain else 'may'} not boot again on {name}:"
                f" {error.rpartition('error: ')[2].strip()}. Upgrade the host, correct the zone's"
                " defaults, or change the VM in OpenNebula and import again"
            )
            yield message, is_certain


def _decoded(text: str) -> str:
    """Return what ``SCRIPT`` has compressed and encoded, or "" if the text is damaged."""
    try:
        return zlib.decompressobj().decompress(b64decode(text), _BYTES_MAX).decode(errors="replace")
    except ValueError, zlib.error:
        return ""


def _adopt(
    call: Call, vm: Vm, xml: str, names: Sequence[str], rehearsal: Rehearsal, *, is_running: bool
) -> None:
    """Apply the adoption to ``vm`` in a draft that is dropped, and add to ``rehearsal``.

    ``names`` are the files in its directory.
    """
    if (former := imported_hardware.parse(xml)) is None or not hardware.is_legacy(vm):
        return
    is_defined = is_running or vm.lifecycle_state is State.SUSPENDED or stored_files.has_memory(vm)
    draft = Draft(call)
    imported.complete(draft, vm, is_deployed=True)
    files = {
        disk["TARGET"]: volumes.reference(call, disk)
        for disk in volumes.files(vm.spec.vectors("DISK"))
        if is_defined or not disk.get("DRIVER")
    }
    machine = work.machine(call, vm)
    if obstacle := (
        adoption.obstacle(
            former, machine, files, is_running=is_running, is_saved=CHECKPOINT in names
        )
        or imported_hardware.loss(vm, xml)
    ):
        rehearsal.problems.append(f"VM {vm.oid}: {obstacle}. {vm_files.escape(vm)}")
        return
    for source in firmware_files.sources(vm, machine, former, names):
        rehearsal.sources[vm.current_history.hostname].append(source)
    vm.template.remove(warnings.ATTRIBUTE)
    of_call = call.warnings
    imported.apply(draft, vm, adoption.Findings(definition=[xml], thin=[], reserved={}))
    call.warnings = of_call
    lines = vm.template.get(warnings.ATTRIBUTE).splitlines()
    rehearsal.notes += [f"VM {vm.oid}: {line}" for line in lines]
    if vm.lifecycle_state.is_on_host:
        host = call.view(Host, vm.current_history.hid)
        root = etree.fromstring(domain.trial_xml(call, vm, host))
        # For a libvirt that lacks this element, the agent replaces it. Shares only tell VMs apart.
        etree.strip_elements(root, "firmware", "cputune")
        trial = _Trial(etree.tostring(root, encoding="unicode"), domain.needs_validation(call, vm))
        rehearsal.trials[host.name].setdefault(trial, []).append(vm.oid)
