"""Checks that the adoption can copy each guest's UEFI variables and TPM state.

A *firmware source* is such a file that the VM's directory lacks. It is on the VM's last host.
"""

from collections.abc import Iterator, Sequence
from posixpath import basename, normpath
from shlex import quote
from typing import NamedTuple

from lxml.etree import _Element as Node

from oned.agent.protocol import Machine, adoption
from oned.agent.protocol.devices import TPM_STATE
from oned.resources.vms.model import Vm

_LOOK = """\
export LC_ALL=C
look() {
    if [ -r "$2" ] && [ -f "$2" ]; then [ -s "$2" ] || echo "source $1 $2 is empty"; return; fi
    error=$(head -c1 -- "$2" 2>&1 >/dev/null </dev/null)
    case $error in
        *"No such file"*) echo "source $1 $([ ! -e "$3" ] || echo "$3 is not a raw file")" ;;
        ?*) echo "source $1 ${error#head: }" ;;
    esac
}
"""


class Source(NamedTuple):
    """A file that the adoption of ``vm`` copies from ``path`` to ``own``.

    Attributes:
        fault: why it cannot, if the domain says so.
        has_backup: the VM's directory has OpenNebula's copy of it.
    """

    vm: int
    path: str
    own: str
    fault: str = ""
    has_backup: bool = False


def sources(vm: Vm, machine: Machine, domain: Node, names: Sequence[str]) -> Iterator[Source]:
    """Yield the sources of a VM with this domain, whose directory has the files ``names``."""
    path, name = adoption.former_variables(domain)
    own = f"{machine['directory']}/{name}"
    if name and name not in names and normpath(path) != normpath(own):
        yield Source(vm.oid, path, own, adoption.variables_fault(domain))
    tpm = adoption.former_tpm(domain, machine)
    has_backup = adoption.TPM_BACKUP in names
    # The adoption of a stored VM does not look for a TPM on its last host.
    if tpm is not None and TPM_STATE not in names and vm.lifecycle_state.is_on_host:
        yield Source(vm.oid, tpm, f"{machine['directory']}/{TPM_STATE}", has_backup=has_backup)


def script(of_host: Sequence[Source]) -> str:
    """Return the script that prints the number of each missing source, or also its error."""
    return _LOOK + "".join(
        f"look {number} {quote(source.path)} {quote(adoption.as_qcow2(source.path))}\n"
        for number, source in enumerate(of_host)
        if not source.fault
    )


def findings(
    name: str, of_host: Sequence[Source], lines: Sequence[str] | None
) -> Iterator[tuple[str, bool]]:
    """Yield a message for each source that cannot be copied, and whether the adoption would fail.

    ``lines`` are what ``script`` has printed on the host ``name`` after the keyword source, or None
    if that host is skipped or deleted.
    """
    errors = dict(line.partition(" ")[::2] for line in lines or ())
    for number, source in enumerate(of_host):
        error = errors.get(str(number))
        if lines is None:
            error = f"the host is skipped or deleted, so {source.path} is out of reach"
        if reason := source.fault or error:
            yield f"VM {source.vm} on {name}: {adoption.state_refusal(source.own, reason)}", True
        elif error is not None and not source.has_backup:
            warning = adoption.state_warning(basename(source.own), source.path)
            yield f"VM {source.vm} on {name}: {warning}", False
