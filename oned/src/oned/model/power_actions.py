"""Describes what each power action does to a VM, for the console and the commands' help."""

from typing import NamedTuple


class PowerAction(NamedTuple):
    """The description of an action of ``one.vm.action``.

    Attributes:
        effect: says what the VM keeps and loses.
        if_slow: what happens to a guest that has not shut down after SHUTDOWN_TIMEOUT, if the
            action asks it to.
    """

    effect: str
    if_slow: str = ""

    def describe(self, timeout: str) -> str:
        """Return the full description. ``timeout`` is SHUTDOWN_TIMEOUT in words."""
        shutdown = f"A running guest is asked to shut down. After {timeout}, {self.if_slow}."
        return f"{self.effect} {shutdown}" if self.if_slow else self.effect


_STAYS = "Keeps disks, addresses and host."
_LEAVES = "Keeps disks and addresses, and frees the host."
_DELETES = "Deletes the VM and its disks for good, except for persistent images."
_FAILS = "the action fails and the guest keeps running"
_CUTS_POWER = "Cuts the power at once, so unsaved data is lost."

POWER_ACTIONS = {
    "poweroff": PowerAction(_STAYS, _FAILS),
    "poweroff-hard": PowerAction(f"{_STAYS} {_CUTS_POWER}"),
    "reboot": PowerAction(f"{_STAYS} The guest is asked to restart, and is never forced."),
    "reboot-hard": PowerAction(f"{_STAYS} Restarts at once, so unsaved data is lost."),
    "suspend": PowerAction("Keeps memory, disks, addresses and host. The guest is paused."),
    "stop": PowerAction(
        "Keeps memory, disks and addresses, and frees the host. The guest is paused."
    ),
    "undeploy": PowerAction(_LEAVES, _FAILS),
    "undeploy-hard": PowerAction(f"{_LEAVES} {_CUTS_POWER}"),
    "terminate": PowerAction(_DELETES, f"it is forced off, but with a persistent disk {_FAILS}"),
    "terminate-hard": PowerAction(f"{_DELETES} {_CUTS_POWER}"),
}


def describe_all(timeout_seconds: int) -> dict[str, str]:
    """Return each power action's description by its name, given the zone's SHUTDOWN_TIMEOUT."""
    timeout = "1 second" if timeout_seconds == 1 else f"{timeout_seconds} seconds"
    return {name: action.describe(timeout) for name, action in POWER_ACTIONS.items()}
