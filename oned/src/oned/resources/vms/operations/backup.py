"""The first part of a backup, which copies a VM's disks on their host."""

from base64 import b64encode
from dataclasses import replace
from posixpath import dirname
from typing import Literal

from oned.agent.protocol import Result, Work
from oned.agent.protocol.backups import Await, Capture, SourceDisk
from oned.model.calls.failures import Failure
from oned.model.common import sealing
from oned.model.tables.levels import Level
from oned.model.vm_states import State
from oned.resources.images import Image
from oned.resources.vms.backups import encryption, firmware_state, images, rows, settings, transfer
from oned.resources.vms.backups.rows import BACKUPS, Backup
from oned.resources.vms.lifecycle import (
    ABORT,
    COMMIT,
    Kind,
    Next,
    Operation,
    Role,
    Run,
    create,
    step,
    work,
)
from oned.resources.vms.lifecycle.declaration import Outcome
from oned.resources.vms.lifecycle.run import Timeout
from oned.resources.vms.machine import firmware
from oned.resources.vms.storage import volumes

COPY_SECONDS = Timeout.BACKUP
SHOWN_SECONDS = 300
"""How long a VM stays in BACKUP while its copy is stored. Clients wait for that state to end."""
INTERRUPTIONS_MAX = 3

_STATE = {State.RUNNING: State.BACKUP, State.POWEROFF: State.BACKUP_POWEROFF}
_HISTORY_ACTION = 50
_DESTRUCTIVE = (
    *("terminate", "disk-detach"),
    *("disk-snapshot-revert", "snapshot-revert", "backup-restore"),
)
"""These would destroy what the backup is about to save, so they do not interrupt its copy."""


class _Copy(Operation):
    """The fields of ``Capture`` that are fixed when a backup begins."""

    label: str = ""
    parent: str = ""
    increment: int = 0
    tracks: bool = False
    freeze: str = ""

    def order(self, run: Run, action: Literal["capture", "discard-capture"]) -> Capture:
        """Build the work that copies the selected disks to the staging directory, or discards
        it.
        """
        call = run.call
        vm = run.vm
        disks = settings.eligible(vm)
        description = ""
        if action == "capture":
            backup = self._backup(run)
            saved = run.draft.edit(Image, backup.image).backup_disk_ids
            disks = [disk for disk in disks if int(disk["DISK_ID"]) in saved]
            # A restored zone learns a backup's chain and job from this.
            config = vm.backups if self.tracks else vm.backups.without_chain()
            config = config.configured(BACKUP_JOB_ID=backup.job if backup.job >= 0 else "")
            description = encryption.description(call, replace(vm, backups=config))
        capture = Capture(
            action=action,
            machine=work.machine(call, vm),
            disks=[
                SourceDisk(disk=volumes.reference(call, disk), device=disk["TARGET"])
                for disk in disks
            ],
            staging=self.staging(run),
            vm=vm.oid,
            label=self.label,
            parent=self.parent,
            increment=self.increment,
            tracks=self.tracks,
            is_live=run.began_in is State.RUNNING,
            freeze=self.freeze,
            description=b64encode(description.encode()).decode(),
            may_pause=True,
        )
        if vm.backups.checkpoint and not self.parent and call.has(Level.SAFE_DEFAULTS):
            capture["spared"] = vm.backups.checkpoint
        firmware_state.include(vm, capture)
        return capture

    def staging(self, run: Run) -> str:
        """Return the staging directory. It is outside the VM's, which may move or be deleted."""
        directory = work.machine(run.call, run.vm)["directory"]
        return f"{dirname(directory)}/.backup-{run.vm.oid}-{self.label}"

    def _backup(self, run: Run) -> Backup:
        """Return the row of the VM's current backup."""
        backup = run.draft.get(BACKUPS, run.vm.oid)
        assert backup is not None
        return backup


class BackUp(_Copy):
    """Copy the disks or their changes. Most other operations interrupt it, and it starts again."""

    KIND = Kind("backup", begins_in=tuple(_STATE), ends_in=(State.POWEROFF,))

    is_lost: bool = False
    """The guest has stopped."""

    def begin(self, run: Run) -> Next:
        """Reserve the backup's image, start a new history record, and continue with ``capture``.

        A VM with a TPM also makes the zone depend on its ``one_key``, which encrypts that state.
        """
        self._reserve(run, backup := self._backup(run))
        configured = settings.in_job(run.call, run.vm, backup.job)
        if configured.backups.is_incremental and not self.tracks:
            reason = settings.obstacle(settings.selected(configured), run.call)
            run.log("W", f"This backup is a full one: {reason}")
            run.warn(*settings.notes(configured, run.call))
        if firmware.tpm_model(run.vm) and not sealing.pin_key(run.draft):
            run.call.warn("The TPM's state is left out: the leader lacks the zone's one_key.")
        run.split_record(_HISTORY_ACTION)
        return self.capture

    @step(_STATE, seconds=COPY_SECONDS)
    def capture(self, run: Run) -> Work:
        """Copy the disks to a staging directory on the host. A running guest keeps running."""
        return self.order(run, "capture")

    @capture.result
    def captured(self, run: Run, result: Result) -> Next:
        """Order the upload of a finished copy, and continue with ``linger``.

        If the host could not make an increment, start again with a full backup. After an error the
        backup fails, or is queued again if the guest has stopped.
        """
        backup = self._backup(run)
        if result["outcome"] != "done":
            self.is_lost = run.began_in is State.RUNNING and result.get("running") is False
            if self.is_lost:
                return self._postpone(run, "the guest has stopped")
            return self.cancel(run, run.problem)
        if "size_mb" in result:
            host = run.placement(Role.HOME).target
            transfer.begin(run.draft, backup, host, self.staging(run), result["size_mb"])
            return self.linger
        run.log("W", "The changes since the last backup are not known, so this is a full one")
        images.release(run.draft, backup)
        try:
            self._reserve(run, backup._replace(reset=1))
        except Failure as failure:
            run.problem = f"BACKUP: {failure.text}"
            rows.end(run.draft, backup, failure.text)
            return ABORT
        return self.capture

    @step(_STATE, seconds=SHOWN_SECONDS)
    def linger(self, run: Run) -> Work:
        """Wait up to five minutes for the copy to reach its datastore. It continues after that."""
        machine = work.machine(run.call, run.vm)
        is_live = run.began_in is State.RUNNING
        return Await(action="await-backup", machine=machine, is_live=is_live)

    @linger.result
    def lingered(self, run: Run, _result: Result) -> Next:
        """Commit, ignoring any error: the upload continues without the VM."""
        run.problem = ""
        return COMMIT

    def cancel(self, run: Run, error: str | None) -> Next:
        """Refund the backup's reserved space, delete its row, and return ``ABORT``.

        Its image is unlocked, or deleted if it holds no earlier backup. With an ``error`` the
        backup counts as failed, and with None as cancelled.
        """
        images.release(run.draft, backup := self._backup(run))
        rows.end(run.draft, backup, error)
        return ABORT

    def yields_to(self, run: Run, other: Operation) -> bool:
        """Return True if ``other`` may interrupt the backup.

        It must come from an API call, and must not destroy data that is still being copied.
        """
        # The zone's own work, such as rescheduling, can wait.
        return run.call.method.startswith("one.") and (
            run.step != self.capture.name or other.KIND.name not in _DESTRUCTIVE
        )

    def give_way(self, run: Run, other: Operation) -> Next:
        """End early so that the operation ``other`` can begin.

        Commit if the disks are already copied. Otherwise abort, and queue the backup again, or
        record it as failed if it has been interrupted too often.
        """
        if run.step != self.capture.name:
            return COMMIT
        return self._postpone(run, f"{other.KIND.name} comes first")

    def abort(self, run: Run) -> State:
        """Return the state that the VM began in, or POWEROFF if the guest stopped during the copy.

        In that case, also record the end of its run time in the history.
        """
        if self.is_lost:
            run.stamp("retime")
        return State.POWEROFF if self.is_lost else run.began_in

    def afterwards(self, outcome: Outcome) -> Operation:
        """Return the follow-up: an inspection after a commit, or else the removal of the copy."""
        if outcome is COMMIT:  # This ends the host's wait, and the guest was not watched meanwhile.
            return create("inspect")
        return DiscardCopy(self.label, self.parent, freeze=self.freeze)

    def recover(self, run: Run, *, success: bool) -> Next:
        """Commit if the disks are already copied.

        Otherwise ``--success`` repeats the step ``capture``, and ``--failure`` records the backup
        as failed and aborts.
        """
        if run.step != self.capture.name:
            return COMMIT
        return self.capture if success else self.cancel(run, "An administrator has aborted it")

    def abandon(self, run: Run) -> None:
        """End the backup as failed, unless its copy is complete."""
        if run.step == self.capture.name:
            self.cancel(run, "The VM has left its host")

    def _reserve(self, run: Run, backup: Backup) -> None:
        """Reserve the backup's image, store its row, and set this operation's fields for the
        copy.
        """
        backup = images.reserve(run.draft, run.vm, backup)
        rows.put(run.draft, backup)
        config = settings.in_job(run.call, run.vm, backup.job).backups
        chain = run.draft.edit(Image, backup.image).increments
        self.label = backup.label
        self.tracks = config.chain == backup.image
        self.parent, self.increment = (config.checkpoint, chain[-1].id + 1) if chain else ("", 0)
        self.freeze = config.config.get("FS_FREEZE", "NONE")

    def _postpone(self, run: Run, reason: str) -> Next:
        """Release the image, put the backup back into the queue, and return ``ABORT``.

        After ``INTERRUPTIONS_MAX`` interruptions, the backup fails instead.
        """
        backup = self._backup(run)
        if backup.interruptions >= INTERRUPTIONS_MAX:
            run.error(error := f"BACKUP: Interrupted {INTERRUPTIONS_MAX + 1} times; now {reason}")
            return self.cancel(run, error)
        run.problem = ""
        run.log("W", f"The backup will start again: {reason}")
        images.release(run.draft, backup)
        rows.put(run.draft, backup.waiting()._replace(interruptions=backup.interruptions + 1))
        return ABORT


class DiscardCopy(_Copy):
    """Clean up after a backup whose copy has failed, or was cancelled or interrupted."""

    KIND = Kind("backup-discard", begins_in=tuple(_STATE), is_hidden=True, checks_quota=False)

    def begin(self, _run: Run) -> Next:
        """Start with the only step, ``discard``."""
        return self.discard

    @step(None)
    def discard(self, run: Run) -> Work:
        """Cancel the copy, thaw the guest, and delete the staging directory."""
        return self.order(run, "discard-capture")

    @discard.result
    def discarded(self, run: Run, _result: Result) -> Next:
        """Commit. An error is only logged as a warning."""
        if run.problem:  # The next backup cleans up too.
            run.log("W", run.problem)
            run.problem = ""
        return COMMIT

    def commit(self, run: Run) -> State:
        """Return the VM's current state, which this operation does not change."""
        return run.state
