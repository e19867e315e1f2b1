"""The operations that the zone begins for the VMs of a host that was fenced or has rebooted."""

import re

from oned.agent.protocol import Result, Work
from oned.model.vm_states import State
from oned.resources.vms.lifecycle import (
    COMMIT,
    FAIL,
    Kind,
    Next,
    Operation,
    Role,
    Run,
    step,
    takeover,
    work,
)
from oned.resources.vms.steps import power, teardown

PAUSES_SECONDS = (1, 2, 4, 8, 15, 30, 30, 30)
"""Between attempts to boot. An NFS server keeps a dead host's locks for 90 seconds by default."""
LOCKED_PAUSES_SECONDS = (*PAUSES_SECONDS, 60, 60, 60, 60)
"""If a disk is still locked then. Some cluster file systems keep the locks for 300 seconds."""

_LOCKED = re.compile(r'Failed to get (shared )?"[\w ]+" lock|Failed to lock byte')
"""Matches QEMU's errors about a locked disk."""

_RECREATE = 14
"""The ACTION of the history record."""
_BOOTING = dict.fromkeys(power.UP, State.BOOT_UNKNOWN) | {State.POWEROFF: State.BOOT_POWEROFF}
_MOVING = {
    State.POWEROFF: State.PROLOG_MIGRATE_POWEROFF,
    State.SUSPENDED: State.PROLOG_MIGRATE_SUSPEND,
}


class Restart(Operation):
    """Boot a guest that was lost with its host, by `HA_POLICY` or `AUTOSTART`."""

    KIND = Kind("restart", begins_in=tuple(_BOOTING), ends_in=(State.RUNNING,))

    failures: int = 0

    def begin(self, run: Run) -> Next:
        """Clear SCHED_MESSAGE, start a history record if the VM was off, and continue with
        ``boot``.
        """
        run.vm.template.remove("SCHED_MESSAGE")
        if run.began_in is State.POWEROFF:
            run.new_record()
            run.stamp("rstime")
        return self.boot

    @step(_BOOTING, fails_to=State.BOOT_FAILURE)
    def boot(self, run: Run) -> Work:
        """Start the domain, unless it runs."""
        return work.boot(run.call, run.vm)

    @boot.result
    def booted(self, run: Run, result: Result) -> Next:
        """Commit if the guest has booted. Otherwise log the error, and continue with ``pause``.

        Fail instead after the last attempt, or if the result is for an administrator's ``recover``.
        """
        if power.has_booted(run, result):
            return COMMIT
        pauses = LOCKED_PAUSES_SECONDS if _LOCKED.search(run.problem) else PAUSES_SECONDS
        if run.verdict is not None or self.failures >= len(pauses):
            run.stamp("retime")
            return FAIL
        run.log("W", run.problem)
        run.problem = ""
        self.failures += 1
        return self.pause

    @step(_BOOTING, fails_to=State.BOOT_FAILURE)
    def pause(self, run: Run) -> Work:
        """After a failure, wait for stale locks to expire and for storage to be mounted."""
        return {**run.control("pause"), "seconds": LOCKED_PAUSES_SECONDS[self.failures - 1]}

    @pause.result
    def paused(self, run: Run, result: Result) -> Next:
        """Continue with ``boot``. After ``recover --failure``, fail unless the guest runs."""
        return self.booted(run, result) if run.verdict is False else self.boot

    def commit(self, _run: Run) -> State:
        """Return RUNNING as the VM's next state."""
        return State.RUNNING

    def retry(self, _run: Run) -> Next:
        """Continue with ``boot``, skipping any pause."""
        return self.boot

    def wants_guest(self, _run: Run) -> bool:
        """Return False: no further restart is needed after this operation."""
        return False  # it boots the guest itself


class Relocate(Operation):
    """Migrate a VM that does not run away from a fenced host."""

    KIND = Kind("relocate", begins_in=tuple(_MOVING))

    def begin(self, _run: Run) -> Next:
        """Start with the only step, ``activate``."""
        return self.activate

    @step(_MOVING)
    def activate(self, run: Run) -> Work:
        """The new host confirms that it has the volumes."""
        return run.control("activate")

    @activate.result
    def activated(self, _run: Run, _result: Result) -> Next:
        """Commit, whatever the result."""
        return COMMIT


class Rebuild(Operation):
    """For `HA_POLICY = RECREATE`: deploy a VM again. Its old disks stay on the fenced host."""

    KIND = Kind("rebuild", begins_in=power.UP, ends_in=(State.PENDING,), checks_quota=False)

    def may_begin(self, run: Run) -> bool:
        """Return True for any VM on a host, whatever operation is open."""
        return run.state.is_on_host

    def begin(self, run: Run) -> Next:
        """Record the clean-up that the fenced host must do if it returns, and commit."""
        run.set_reason(_RECREATE)
        works = [run.control("release"), run.control("set-aside")]
        takeover.remember(run, run.placement(Role.HOME), works)
        return COMMIT

    def commit(self, run: Run) -> State:
        """End the VM's reservations on its hosts, clear its DEPLOY_ID, and return PENDING.

        Any interrupted operation is abandoned, the snapshots of the lost disks are forgotten, and
        the next backup will be a full one. The VM's ERROR tells its owner of the lost data.
        """
        run.error(
            f"RECREATE: Host {run.vm.current_history.hostname} failed, so the VM was reset to its"
            " images, without the data that it had written. Its old disks stay on that host"
        )
        teardown.leave_hosts(run)
        run.vm.deploy_id = ""
        return State.PENDING
