"""Console forms that take, configure and restore a VM's backups."""

from collections.abc import Iterator, Mapping
from datetime import datetime
from functools import cached_property

from oned.api.shown_parts import Owner
from oned.base import time_zones
from oned.console.forms.base import ApiCall
from oned.console.forms.fields import Field, Option, Refused, declared
from oned.console.forms.vm_base import VmForm, as_vector, backup_datastore, disk_name
from oned.model.access.permissions import Right
from oned.model.common import verbs
from oned.resources.images import Image
from oned.resources.vms.attributes import schedules
from oned.resources.vms.attributes.backups import SCHEMA
from oned.resources.vms.backups import pauses, settings
from oned.resources.vms.lifecycle import engine
from oned.resources.vms.machine import firmware
from oned.resources.vms.operations import backup
from oned.template import types

_ALL = "-1"


class BackUp(VmForm):
    """Backs up a VM. By default only administrators may start one, but owners may schedule it."""

    NAME = "vm-backup"
    TITLE = "Back up"
    EDITS = False

    def fields(self) -> Iterator[Field]:
        """Ask for the datastore, and whether to restart an existing incremental chain."""
        yield backup_datastore(self.viewer, self.vm.backups.config.get("LAST_DATASTORE_ID", ""))
        if self.vm.backups.is_incremental and self.vm.backups.chain >= 0:
            yield Field("RESET", "Begin a new chain with a full backup", types.BOOLEAN, "NO")

    def notes(self) -> list[str]:
        """Return notes on which disks are saved, and on whether the backup will be scheduled."""
        saved = settings.selected(self.vm)
        notes = [f"It saves {', '.join(map(disk_name, saved)) or 'no disk'}."]
        if left := [disk for disk in settings.eligible(self.vm) if disk not in saved]:
            notes[0] += f" The backup settings leave out {', '.join(map(disk_name, left))}."
        if not self.may("backup"):
            notes.append("It runs as a scheduled action, as soon as the zone has room for it.")
            notes += pauses.notes(self.vm, saved)  # as one.vm.backup warns
        return notes

    def call(self) -> ApiCall:
        """Build the call that starts a backup of the VM.

        If the user may not start backups directly, the call adds a scheduled backup that is due
        now. In that case this raises ``Failure`` if the VM's state does not allow a backup.
        """
        datastore = self.number("DATASTORE_ID")
        reset = self.flag("RESET")
        if self.may("backup"):
            return ApiCall("one.vm.backup", self.id, datastore, reset)
        if self.vm.lifecycle_state not in backup.BackUp.KIND.begins_in:
            raise engine.wrong_state("backup", self.vm)
        arguments = f"{datastore},{reset:d}"
        action = {"ACTION": schedules.BACKUP, "ARGS": arguments, "TIME": "+0"}
        return ApiCall("one.vm.schedadd", self.id, as_vector(schedules.NAME, action))


def setting_fields(config: Mapping[str, str], *, of_job: bool = False) -> Iterator[Field]:
    """Yield the fields for the backup settings of a VM or job, prefilled from ``config``.

    A job's fields may stay empty, which leaves the setting to each VM.
    """

    def field(name: str, label: str, default: str, hint: str = "", **labels: str) -> Field:
        """Build the field for a BACKUP_CONFIG item, prefilled with its value or ``default``.

        ``labels`` gives the display text of its choices.
        """
        kind = declared(SCHEMA, name)
        options = [Option(value, text) for value, text in labels.items()]
        present = kind.canonical(config.get(name, ""))
        if not of_job:
            present = present or default
        elif options:
            options.insert(0, Option("", "As each VM is set"))
        else:
            hint += " If it is empty, each VM's own setting applies."
        return Field(
            name, label, kind, present, hint, is_required=not of_job, options=options or None
        )

    yield field("MODE", "Mode", "FULL", FULL="Full", INCREMENT="Incremental")
    yield field("KEEP_LAST", "Backups to keep", "0", "Older ones are deleted. 0 keeps all.")
    yield field(
        "FS_FREEZE",
        "While the disks are read",
        "NONE",
        NONE="The guest keeps writing",
        AGENT="Its agent freezes the file systems",
        SUSPEND="The guest is paused",
    )
    yield field("BACKUP_VOLATILE", "Volatile disks", "YES", YES="Included", NO="Left out")


class ChangeSettings(VmForm):
    NAME = "vm-backup-settings"
    TITLE = "Change backup settings"
    VECTOR = "BACKUP_CONFIG"

    def fields(self) -> Iterator[Field]:
        """Ask for the backup mode, retention, freezing, and whether to include volatile disks."""
        return setting_fields(self.vm.backups.config)

    def notes(self) -> list[str]:
        """Return a note if the VM is in a backup job."""
        in_job = self.vm.backups.job >= 0
        return ["What the VM's backup job sets overrides these in its runs."] if in_job else []

    def call(self) -> ApiCall:
        """Build the call that merges the changed settings into the VM's BACKUP_CONFIG."""
        config = as_vector("BACKUP_CONFIG", self.given(*self.changed))
        return ApiCall("one.vm.updateconf", self.id, config, verbs.APPEND)


class Restore(VmForm):
    """Overwrites a VM's disks with a backup. ``item`` is the ID of the backup's image."""

    NAME = "vm-restore"
    TITLE = "Restore"
    SHOWS_RESULT = True
    EDITS = False

    def owners(self) -> list[Owner]:
        return [*super().owners(), ("image", self.item)]

    @cached_property
    def _image(self) -> Image:
        """The backup's image. Raises ``Failure`` unless the user may use it."""
        return self.viewer.call().load_authorized(Image, self.item, Right.USE, lock=False)

    @cached_property
    def _disks(self) -> dict[str, str]:
        """The names, by disk ID, of the VM's disks that the backup contains.

        If the backup lists none, the VM's backup settings decide.
        """
        saved = self._image.backup_disk_ids
        disks = settings.eligible(self.vm) if saved else settings.selected(self.vm)
        return {
            disk["DISK_ID"]: disk_name(disk)
            for disk in disks
            if not saved or int(disk["DISK_ID"]) in saved
        }

    def fields(self) -> Iterator[Field]:
        """Ask for the increment and the disks. Raise ``Refused`` if the user may not restore."""
        if not self.may("restore"):
            raise Refused(
                "",
                "You may not overwrite this VM's disks with a backup, unless an administrator sets"
                " the backup rights of your group. The backup's own page can restore it as a new"
                " template",
            )
        if len(chain := self._image.increments) > 1:
            options = [
                Option(
                    str(increment.id),
                    self._moment(increment.date),
                    f"#{increment.id}",
                )
                for increment in reversed(chain)
            ]
            yield Field("INCREMENT_ID", "Point in time", is_required=True, options=options)
        disks = [
            Option(_ALL, "All of the backup"),
            *map(Option, self._disks, self._disks.values(), strict=False),
        ]
        yield Field("DISK_ID", "Disks", is_required=True, options=disks)

    def _moment(self, time: int) -> str:
        """Format a Unix time in the user's time zone, with the zone's abbreviation."""
        return f"{datetime.fromtimestamp(time, time_zones.load(self.time_zone)):%F %T %Z}"

    def notes(self) -> list[str]:
        """Return the time of the backup, unless a field asks for one of several."""
        if "INCREMENT_ID" in self.asked:
            return []
        chain = self._image.increments
        return [
            f"The backup is of {self._moment(chain[0].date if chain else self._image.regtime)}."
        ]

    def warning(self) -> str:
        """Return the warning that names the disks and firmware state that will be overwritten."""
        chosen = self.values["DISK_ID"]
        names = [name for number, name in self._disks.items() if chosen in {_ALL, number}]
        if chosen == _ALL and firmware.state_files(self.vm):
            names.append("and any UEFI variables and TPM that were saved with the boot disk")
        return f"This overwrites {', '.join(names)}. All changes since the backup are lost."

    def call(self) -> ApiCall:
        """Build the call that restores the chosen disks in place from the chosen increment."""
        increment = self.number("INCREMENT_ID")
        disk = self.number("DISK_ID")
        return ApiCall("one.vm.restore", self.id, self.item, increment, disk)
