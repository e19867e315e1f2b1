"""Commands that create, start, stop and recover VMs."""

from textwrap import fill

from oned.cli.declare import vm_options
from oned.cli.declare.parameters import Argument, Choice, Flag, Option, Placeholder
from oned.cli.declare.program import (
    Command,
    On,
    create,
)
from oned.model.power_actions import POWER_ACTIONS

_RECOVERIES = (
    Flag("", "--failure", "Treat the open operation as failed", 0),
    Flag("", "--success", "Treat the open operation as done", 1),
    Flag("", "--retry", "Repeat the operation that failed", 2),
    Flag("", "--delete", "Delete the VM and its disks", 3),
    Flag("", "--recreate", "Delete its disks and deploy it again", 4),
    Flag("", "--delete-db", "Delete the VM from the database only, if its host is gone", 5),
)
_COPYING = (
    "\n\nAll disks are copied as of one instant, with the UEFI variables. On some storage,"
    "\nthat pauses a guest with several disks briefly. The copy gets a new TPM, so disks that"
    "\nare sealed to the old one need their recovery key."
)
_TIMEOUT = "SHUTDOWN_TIMEOUT (oned.conf; 180 seconds by default)"
_HELP_COLUMNS = 88


def action(verb: str, description: str, done: str, hard: str = "") -> Command:
    """Declare the command ``verb``, which sends the action of that name to ``one.vm.action``.

    ``done`` is the success message that ``--verbose`` prints. If ``hard`` is not empty, the command
    gets a ``--hard`` flag with that help text, which sends ``<verb>-hard`` instead. The help of a
    power action also says what the VM keeps.
    """
    if verb in POWER_ACTIONS:
        description += f"\n\n{fill(POWER_ACTIONS[verb].describe(_TIMEOUT), _HELP_COLUMNS)}"
    name = Flag("", "--hard", hard, f"{verb}-hard", verb) if hard else verb
    return Command(
        verb,
        description,
        done,
        method="action",
        parameters=(name, Placeholder.ID),
        schedules=not verb.endswith("resched"),
    )


COMMANDS = (
    create(vm_options.TEMPLATE, vm_options.HOLD)._replace(repeats=True),
    Command(
        "clone",
        "Create a copy of a VM, with persistent copies of its disks and new addresses." + _COPYING,
        "cloning",
        On.ONE,
        parameters=(Argument("name", default=""), vm_options.HOLD),
        prints="VM ID",
    ),
    Command(
        "save-template",
        "Create a template from a VM, with copies of its disks.\n\n"
        "Unlike save, it accepts a running VM, and copies in the background." + _COPYING,
        "saving",
        On.ONE,
        "savetemplate",
        (Argument("name"),),
        prints="Template ID",
    ),
    action("hold", "Keep the scheduler from deploying pending VMs.", "put on hold"),
    action("release", "Let the scheduler deploy VMs that are on hold.", "released"),
    Command(
        "deploy",
        "Start VMs on a host of your choice.",
        "deploying",
        parameters=(
            Argument("hostid", of="host"),
            Flag("-e", "--enforce", "Refuse if the host lacks the capacity"),
            Argument("datastoreid", of="datastore", default=-1),
            Option("-f", "--file", "file", "Networks for automatic interfaces", is_file=True),
        ),
    ),
    action(
        "poweroff",
        "Shut VMs down.",
        "shutting down",
        hard="Do not wait for the guest; discard a suspended VM's memory",
    ),
    action("suspend", "Save the memory of VMs on their hosts, and stop them.", "suspending"),
    action("stop", "Save the memory of VMs, and free their hosts.", "stopping"),
    action(
        "undeploy",
        "Shut VMs down and free their hosts.",
        "undeploying",
        hard="Do not wait for the guest; discard a stopped VM's memory",
    ),
    action(
        "resume", "Start VMs that are powered off, suspended, stopped or undeployed.", "resuming"
    ),
    action("reboot", "Reboot VMs.", "rebooting", hard="Reset, without asking the guest"),
    action(
        "terminate",
        "Shut VMs down and delete them.",
        "terminating",
        hard="Do not wait for the guest",
    ),
    Command(
        "recover",
        "Resolve an operation that failed or cannot finish.\n\n"
        "A change of leader does not need this.",
        "recovering",
        parameters=(Choice(_RECOVERIES),),
        later=("--interactive",),
    ),
)
