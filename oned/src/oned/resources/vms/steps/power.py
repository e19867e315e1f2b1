"""Orders a guest's shutdown, and interprets a host's result of booting or stopping a guest.

Whether the domain runs counts more than whether the host reports success.
"""

import re

from oned.agent.protocol import Result, Work
from oned.model.tables.levels import Level
from oned.model.vm_states import State
from oned.resources.vms.lifecycle import Role, Run
from oned.resources.vms.machine import booted

UP = (State.RUNNING, State.UNKNOWN)
HIDDEN = ("reboot", "wake", "inspect")
"""The operations that become pointless when a guest boots or stops."""

_PORT_IN_USE = re.compile(
    "Failed to reserve port|Failed to find an available port|Address already in use"
    "|failed to initialize spice server"
)
"""How libvirt and QEMU say that another program has the port of a console."""


def has_booted(run: Run, result: Result) -> bool:
    """Return True if the guest has booted; then clear the error and record its machine type.

    If the boot failed because the console's port is in use, try to reserve another for the next
    attempt.
    """
    if result.get("running") or result["outcome"] == "done":
        run.problem = ""
        booted.record(run.call, run.vm, booted.reported(result))
        return True
    if _PORT_IN_USE.search(run.problem) and (port := run.change_port()):
        run.problem += f". The console's port is in use: the next attempt gets port {port}"
    return False


def avoid_busy_port(run: Run, role: Role) -> bool:
    """If a start failed because its console's port is in use, reserve another, and return True.

    The error then becomes a warning in the VM's log, and the caller must repeat the start.
    """
    if not (_PORT_IN_USE.search(run.problem) and run.change_port(role)):
        return False
    run.log("W", run.problem)
    run.problem = ""
    return True


def shutdown(run: Run) -> Work:
    """Return the work that asks a guest to shut down, and fails if it does not do so in time."""
    work = run.control("shutdown")
    return {**work, "is_patient": True} if run.call.has(Level.SAFE_DEFAULTS) else work


def has_stopped(run: Run, result: Result) -> bool:
    """Return True if the guest has stopped; then clear the error and record the time."""
    if result.get("running", result["outcome"] != "done"):
        return False
    run.problem = ""
    run.stamp("retime")
    return True
