"""Validates a VM's scheduling requirements when they are set.

A *requirement* is a boolean expression over the attributes of a host, datastore or network. Begin
with ``expressions``, which parses and evaluates them. ``patterns`` matches their wildcards.
"""

from collections.abc import Callable, Mapping

from oned.model.calls.failures import internal_error
from oned.model.common import checks
from oned.resources.vms.attributes.requirements.expressions import ExpressionError, parse
from oned.template import Template
from oned.template.ranks import RANK

_OF_HOST = "SCHED_REQUIREMENTS"
_FORMER_NAMES = {_OF_HOST: "REQUIREMENTS", "SCHED_RANK": "RANK"}


def resolve(new: Template, old: Template, expand: Callable[[str], str] = str) -> list[str]:
    """Update the requirements in the template ``new``, and return a warning for each malformed one.

    Only values that differ from the previous template ``old`` are changed. REQUIREMENTS and RANK
    are renamed to SCHED_REQUIREMENTS and SCHED_RANK, unless those are set. ``expand`` substitutes
    the variables in the host and datastore requirements.

    A malformed requirement is kept, and matches nothing: ignoring it could put a VM where it must
    not run.
    """
    warnings = []
    for name, former in _FORMER_NAMES.items():
        if new.get(former) not in {"", old.get(former)} and not new.get(name):
            new.set(name, new.get(former))
            new.remove(former)
    for name in (_OF_HOST, "SCHED_DS_REQUIREMENTS"):
        if new.get(name) not in {"", old.get(name)}:
            new.set(name, expand(new.get(name)))
        if fault := _fault(name, new.get(name)):
            warnings.append(f"{fault}. The scheduler cannot place this VM.")
    return warnings


def check_nic(nic: Mapping[str, str]) -> None:
    """Raise ``Failure`` if a NIC's SCHED_REQUIREMENTS or SCHED_RANK is malformed.

    The scheduler uses them to choose a network for a NIC with NETWORK_MODE = auto.
    """
    if fault := _fault(_OF_HOST, nic.get(_OF_HOST, "")):
        raise internal_error(fault)
    checks.optional(nic, "SCHED_RANK", RANK, "")


def _fault(name: str, text: str) -> str:
    """Return the syntax error in the expression ``text`` of attribute ``name``, or "" if none."""
    try:
        parse(text)
    except ExpressionError as error:
        return f"Error in {name}: {error}"
    return ""
