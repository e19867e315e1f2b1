"""Decides whether a lab uses this machine's KVM, or emulates processors."""

import os
import threading
from functools import cache
from pathlib import Path

from lab.hostlab import guests
from lab.hostlab.processes import LabError

VARIABLE = "HOSTLAB_KVM"
_PROBE_LOCK = threading.Lock()
"""Hosts start in parallel, and must agree although the probe depends on timing."""


def has_kvm() -> bool:
    """Return True if a guest boots with KVM, unless HOSTLAB_KVM is ``no``.

    Raises:
        LabError: it is ``yes``, and no guest boots with KVM.
    """
    choice = os.environ.get(VARIABLE) or "auto"
    if choice not in ("auto", "yes", "no"):
        raise LabError(f"{VARIABLE} takes auto, yes or no, not {choice!r}")
    with _PROBE_LOCK:
        is_usable = choice != "no" and _guest_boots()
    if choice == "yes" and not is_usable:
        raise LabError(f"{VARIABLE} is yes, but no guest boots with /dev/kvm on this machine")
    return is_usable


def has_nested_kvm() -> bool:
    """Return True if a full host can run under KVM, and offer KVM to its own guests."""
    switches = Path("/sys/module").glob("kvm_*/parameters/nested")
    return has_kvm() and any(switch.read_text().strip() in ("1", "Y") for switch in switches)


@cache
def _guest_boots() -> bool:
    return Path("/dev/kvm").exists() and guests.boots_with("kvm")
