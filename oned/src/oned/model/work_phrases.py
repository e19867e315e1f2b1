"""Plain phrases for the work that hosts do, and the wording of a VM's log for people.

The log, the API and the hosts name work by short words, such as "vacate". Programs may match
those, and earlier releases have stored them, so they are replaced only when they are shown. Each
phrase completes "the host is …".
"""

import re

ORDERS = {
    "activate": "activating the disks",
    "adopt": "taking over the VM",
    "adopt-image": "taking over the image from OpenNebula",
    "adopt-vm": "taking over the VM from OpenNebula",
    "await-backup": "waiting for the backup to be stored",
    "await-upload": "waiting for the upload",
    "blocklist-add": "blocking a failed host's access to its storage",
    "blocklist-remove": "restoring a host's access to its storage",
    "boot": "booting the guest",
    "capture": "copying the disks for a backup",
    "capture-disks": "capturing the state of the disks",
    "checkpoint": "saving or loading the guest's memory",
    "cleanup": "stopping the guest and deleting its files",
    "context": "updating the context CD",
    "create": "creating the image",
    "create-disk": "creating the disk",
    "create-disk-snapshot": "taking the disk snapshot",
    "create-snapshot": "taking the system snapshot",
    "deactivate": "deactivating the disks",
    "delete": "deleting the VM's files",
    "delete-backups": "deleting backups",
    "delete-disk": "deleting the disk",
    "delete-disk-snapshot": "deleting the disk snapshot",
    "delete-image-snapshots": "deleting the image's snapshots",
    "delete-snapshot": "deleting the system snapshot",
    "destroy": "forcing the guest off",
    "discard": "deleting the copy of an unfinished migration",
    "discard-backup": "deleting the unfinished backup",
    "discard-capture": "deleting the backup's temporary files",
    "discard-exports": "deleting temporary copies of the disks",
    "end-upload": "processing the upload",
    "exec": "starting the command in the guest",
    "exec-cancel": "stopping the command in the guest",
    "export-disk": "copying the disk to a new image",
    "export-disks": "copying the disks to new images",
    "fence": "powering off a failed host",
    "fetch": "fetching the VM's stored files",
    "find": "checking whether the guest has the device",
    "import": "importing the image",
    "inspect": "checking the guest's state",
    "limit-nic": "setting the NIC's bandwidth limits",
    "merge-backups": "merging old backup increments",
    "pause": "waiting before the next attempt",
    "plug": "attaching the device",
    "prepare": "preparing the disks",
    "probe": "checking whether the guest has arrived",
    "publish": "copying the image to the marketplace",
    "reboot": "rebooting the guest",
    "recall": "cancelling the migration",
    "receive": "setting up the migration's destination",
    "release": "releasing the VM's resources",
    "relink": "applying the network's settings",
    "remove": "deleting the image",
    "reserve": "reserving space for the VM's files",
    "reset": "resetting the guest",
    "resize": "changing the guest's CPUs and memory",
    "resize-disk": "resizing the disk",
    "restore-disks": "restoring the disks from the backup",
    "restore-image": "restoring the image from the backup",
    "revert-disk-snapshot": "reverting the disk to the snapshot",
    "revert-image": "reverting the image to the snapshot",
    "revert-snapshot": "reverting to the system snapshot",
    "save": "saving persistent disks to their images",
    "save-disk": "saving the persistent disk to its image",
    "send": "migrating the running guest",
    "set-aside": "moving the VM's leftover files aside",
    "settle-disk": "checking the disk after an interruption",
    "settle-restore": "checking the disks after an interrupted restore",
    "settle-snapshot": "checking the snapshot after an interruption",
    "shutdown": "shutting down the guest",
    "store": "moving the VM's files to storage",
    "store-backup": "storing the backup",
    "take-over": "taking over the disks from a failed host",
    "unplug": "detaching the device",
    "unpublish": "deleting the app's file",
    "vacate": "deleting the files that the VM left behind",
    "withdraw": "cancelling a request to fence a host",
}
"""By the ``action`` of an order's work."""

STEPS = {
    "clean_up": ORDERS["vacate"],
    "copy": "copying the VM's files",
    "evict": ORDERS["discard"],
    "grow": ORDERS["resize-disk"],
    "kill": ORDERS["exec-cancel"],
    "limit": ORDERS["limit-nic"],
    "linger": ORDERS["await-backup"],
    "load": "loading the guest",
    "replug": "attaching the disk again",
    "settle": "checking the disks after an interruption",
    "take_back": "taking the VM back",
    "take_over": ORDERS["adopt-vm"],
    "unload": "unloading the guest after a failure",
    "unpause": "resuming the guest",
    "unpause_boot": ORDERS["boot"],
    "wake": "waking up the guest",
    "backup-discard/discard": ORDERS["discard-capture"],
    "backup-restore/restore": ORDERS["restore-disks"],
    "deploy-stopped/start": "resuming the guest",
    "deploy-undeployed/start": ORDERS["boot"],
    "disk-attach/create": ORDERS["create-disk"],
    "disk-attach/delete": ORDERS["delete-disk"],
    "disk-detach/delete": ORDERS["delete-disk"],
    "disk-detach/save": ORDERS["save-disk"],
    "disk-saveas/capture": ORDERS["capture-disks"],
    "disk-saveas/discard": ORDERS["discard-exports"],
    "disk-saveas/export": ORDERS["export-disk"],
    "disk-saveas/publish": ORDERS["export-disks"],
    "disk-snapshot-create/create": ORDERS["create-disk-snapshot"],
    "disk-snapshot-create/discard": "deleting the unfinished snapshot",
    "disk-snapshot-delete/delete": ORDERS["delete-disk-snapshot"],
    "disk-snapshot-revert/revert": ORDERS["revert-disk-snapshot"],
    "exec/start": ORDERS["exec"],
    "migrate/prepare": ORDERS["receive"],
    "migrate/restore": "resuming the guest",
    "migrate/save": "saving the guest's memory",
    "migrate/stop": "powering off the guest",
    "nic-update/revert": "restoring the NIC's former limits",
    "poweroff-saved/discard": "deleting the guest's saved memory",
    "resize/revert": "restoring the guest's former size",
    "restore/restore": "resuming the guest",
    "snapshot-create/create": ORDERS["create-snapshot"],
    "snapshot-create/discard": "deleting the unfinished snapshot",
    "snapshot-delete/delete": ORDERS["delete-snapshot"],
    "snapshot-revert/revert": ORDERS["revert-snapshot"],
    "stop/save": "saving the guest's memory",
    "suspend/save": "saving the guest's memory",
    "undeploy-saved/discard": "deleting the guest's saved memory",
}
"""By "operation/step", or by the step's name alone where it means the same in every operation.

A step that is not listed has the phrase of the order with its name.
"""

OUTCOMES = {
    "done": "finished",
    "failed": "failed while",
    "cancelled": "stopped",
    "unknown": "no known result of",
}
"""The words before an order's phrase, by the ``outcome`` of its result."""

_CAUSES = {
    "report differs": "the host reports an unexpected state",
    "host lost": "the host does not answer",
    "image failed": "one of its images could not be copied",
}
"""Terse beginnings of lines in the log."""

_WORK = r"([a-z][a-z-]{2,30})"
_HOST = r"([^\s;]{1,255})"
_CAUSE = re.compile(rf"^(?:{'|'.join(_CAUSES)})(?=;|$)")
_ENDED = re.compile(rf"(?<!\S){_WORK} on {_HOST}: order ({'|'.join(OUTCOMES)})\b")
_STARTED = re.compile(rf"; order {_WORK} for {_HOST}")
_REPORTED = re.compile(r"(?:^|(?<=[;|] )|(?<= \d{4}: ))([A-Z][A-Z-]{2,30})(?=: )")
"""Matches the work's name before a host's error or warning, which may follow others or a date."""


def of_order(action: str) -> str:
    """Return the phrase for an order's action. One from a newer release keeps its name."""
    return ORDERS.get(action, action)


def of_step(operation: str, step: str) -> str:
    """Return the phrase for a step of the operation of this kind."""
    return STEPS.get(f"{operation}/{step}") or STEPS.get(step) or of_order(step)


def capitalized(phrase: str) -> str:
    """Return a phrase with a capital first letter, and the rest unchanged."""
    return phrase[:1].upper() + phrase[1:]


def readable(message: str) -> str:
    """Return a line of a VM's log, or its ERROR, with phrases in place of the names of orders.

    "new state is RUNNING", and the words of users and hosts, stay as they are.
    """
    text = _CAUSE.sub(lambda match: _CAUSES[match[0]], message)
    text = _ENDED.sub(
        lambda match: f"{OUTCOMES[match[3]]} {of_order(match[1])} on {match[2]}", text
    )
    text = _STARTED.sub(lambda match: f"; started {of_order(match[1])} on {match[2]}", text)
    return _REPORTED.sub(lambda match: capitalized(ORDERS.get(match[1].lower(), match[1])), text)
