"""Describes what each power action does to a VM, for the console and the commands' help."""

from typing import NamedTuple


class PowerAction(NamedTuple):
    """The description of an action of ``one.vm.action``.

    Attributes:
        effect: says what the VM keeps and loses.
        shuts_down: the guest is asked to shut down, and is forced off after SHUTDOWN_TIMEOUT.
    """

    effect: str
    shuts_down: bool = False

    def describe(self, timeout: str) -> str:
        """Return the full description. ``timeout`` is SHUTDOWN_TIMEOUT in words."""
        shutdown = f"A running guest is asked to shut down, and forced off after {timeout}."
        return f"{self.effect} {shutdown}" if self.shuts_down else self.effect


_STAYS = "Keeps disks, addresses and host."
_LEAVES = "Keeps disks and addresses, and frees the host."
_DELETES = "Deletes the VM and its disks for good, except for persistent images."
_CUTS_POWER = "Cuts the power at once, so unsaved data is lost."

POWER_ACTIONS = {
    "poweroff": PowerAction(_STAYS, shuts_down=True),
    "poweroff-hard": PowerAction(f"{_STAYS} {_CUTS_POWER}"),
    "reboot": PowerAction(f"{_STAYS} The guest is asked to restart, and is never forced."),
    "reboot-hard": PowerAction(f"{_STAYS} Restarts at once, so unsaved data is lost."),
    "suspend": PowerAction("Keeps memory, disks, addresses and host. The guest is paused."),
    "stop": PowerAction(
        "Keeps memory, disks and addresses, and frees the host. The guest is paused."
    ),
    "undeploy": PowerAction(_LEAVES, shuts_down=True),
    "undeploy-hard": PowerAction(f"{_LEAVES} {_CUTS_POWER}"),
    "terminate": PowerAction(_DELETES, shuts_down=True),
    "terminate-hard": PowerAction(f"{_DELETES} {_CUTS_POWER}"),
}


def describe_all(timeout_seconds: int) -> dict[str, str]:
    """Return each power action's description by its name, given the zone's SHUTDOWN_TIMEOUT."""
    timeout = "1 second" if timeout_seconds == 1 else f"{timeout_seconds} seconds"
    return {name: action.describe(timeout) for name, action in POWER_ACTIONS.items()}
