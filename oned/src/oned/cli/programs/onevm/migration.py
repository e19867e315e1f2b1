"""The commands that move VMs, or constrain their hosts."""

from oned.cli.declare.parameters import Argument, Choice, Flag
from oned.cli.declare.program import Command
from oned.cli.programs.onevm.lifecycle import action

_BY_POWEROFF = (
    Flag("", "--poff", "Shut the guest down, and boot it on the target", 1),
    Flag("", "--poff-hard", "The same, without waiting for the guest", 2),
)

COMMANDS = (
    Command(
        "migrate",
        "Move VMs to another host or system datastore.\n\n"
        "The datastore may be local or shared, and the host may be the VM's own.\n"
        "Without an option, a running guest is suspended while it moves.\n"
        "With --poff, the move fails if it has not shut down after SHUTDOWN_TIMEOUT.",
        "migrating",
        parameters=(
            Argument("hostid", of="host"),
            Flag("", "--live", "Keep the guest running"),
            Flag("-e", "--enforce", "Refuse if the target lacks the capacity"),
            Argument("datastoreid", of="datastore", default=-1),
            Choice(_BY_POWEROFF, default=0),
            Flag("", "--force", "Accept another CPU vendor or model, where the guest may crash"),
        ),
    ),
    action("resched", "Let the scheduler move VMs to other hosts.", "setting resched flag"),
    action(
        "unresched",
        "Cancel a request of resched, unless the migration has begun.",
        "clearing resched flag",
    ),
    Command(
        "vmgroup-add",
        "Give VMs a role in a VM group.",
        "added to the VM group",
        method="vmgroupadd",
        parameters=(Argument("vmgroupid", of="vmgroup"), Argument("role")),
    ),
    Command("vmgroup-del", "Remove VMs from their VM group.", "removed", method="vmgroupdel"),
)
