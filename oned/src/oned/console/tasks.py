"""The console's names for API methods, actions and operations."""

from collections.abc import Mapping
from typing import Any

_VERBS = {
    "allocate": "Create",
    "update": "Edit",
    "chmod": "Change permissions",
    "chown": "Change owner",
    "quota": "Set quota",
    "backup": "Back up",
    "schedadd": "Schedule action",
    "scheddelete": "Delete scheduled action",
    "schedupdate": "Edit scheduled action",
    "attachnic": "Attach NIC",
    "detachnic": "Detach NIC",
    "snapshotdelete": "Delete snapshot",
    "snapshotrevert": "Revert to snapshot",
    "allocatedb": "Create",
    "updatedb": "Edit",
    "dropdb": "Delete",
    "info": "Read",
    "console": "Open in the console",
    **{f"add{it}": f"Add {it}" for it in ("cluster", "datastore", "group", "host", "server")},
    **{f"del{it}": f"Remove {it}" for it in ("cluster", "datastore", "group", "host", "server")},
    "addvnet": "Add network",
    "delvnet": "Remove network",
}
"""Labels by the last part of a method's name, for methods that are not in ``_METHODS``."""

_METHODS = {
    "acl.addrule": "Add ACL rule",
    "acl.delrule": "Delete ACL rule",
    "federation.recover": "Take a change back from another zone",
    "zone.restore": "Restore the zone",
    "audit.off": "Auditing was turned off",
    "audit.on": "Auditing was resumed",
    "audit.left_out": "Calls that were too many to record",
    "backup": "Download a backup of the zone",
    "backupjob.priority": "Set priority",
    "backupjob.run": "Back up",
    "cluster.plandelete": "Delete plan",
    "cluster.planexecute": "Carry out plan",
    "federation.cleanup": "Clean up after a shared object",
    "federation.denial": "Block an account in this zone",
    "federation.dismiss": "Dismiss the federation's report",
    "federation.expel": "Expel a zone",
    "federation.invite": "Invite a zone",
    "federation.join": "Join a federation",
    "federation.leave": "Leave the federation",
    "federation.promote": "Make this zone the master",
    "federation.replacekey": "Replace the federation's key",
    "federation.resume": "Resume the federation",
    "group.addadmin": "Add administrator",
    "group.deladmin": "Remove administrator",
    "group.vlan": "Set VLAN rules",
    "groupquota.update": "Set the default quota of groups",
    "ha.evacuate": "Move off a failed host",
    "hook.delscript": "Delete a script",
    "hook.setscript": "Store a script",
    "host.fenced": "Confirm fencing",
    "host.flush": "Flush for maintenance",
    "host.forget": "Forget a host's SSH keys",
    "host.introduce": "Exchange SSH keys between hosts",
    "host.scan": "Fetch a host's SSH key",
    "host.trust": "Trust a host's SSH key",
    "image.chtype": "Change type",
    "image.persistent": "Set persistence",
    "image.snapshotflatten": "Flatten snapshots",
    "ldap.synchronize": "Update from LDAP",
    "login": "Log in",
    "onegate": "Call from a guest",
    "secgroup.commit": "Apply rules",
    "system.config": "Read the configuration",
    "system.sql": "Run SQL",
    "system.sqlquery": "Run SQL",
    "template.instantiate": "Create",
    "user.addgroup": "Add to group",
    "user.chauth": "Change login method",
    "user.checkcode": "Enter a second factor",
    "user.chgrp": "Change group",
    "user.delgroup": "Remove from group",
    "user.enrollfactor": "Set up a second factor",
    "user.handover": "Transfer ownership",
    "user.move": "Change group",
    "user.shorten_tokens": "Shorten tokens",
    "user.suspend": "Suspend",
    "user.login": "Change login tokens",
    "user.logout": "Log out",
    "user.passwd": "Change password",
    "user.resetfactor": "Reset second factor",
    "user.spendcode": "Enter a second factor",
    "userquota.update": "Set the default quota of users",
    "vm.attach": "Attach disk",
    "vm.attachpci": "Attach PCI device",
    "vm.attachsg": "Add security group",
    "vm.backupcancel": "Cancel backup",
    "vm.cancelexec": "Cancel command",
    "vm.detach": "Detach disk",
    "vm.detachpci": "Detach PCI device",
    "vm.detachsg": "Remove security group",
    "vm.diskresize": "Resize disk",
    "vm.disksaveas": "Save disk as image",
    "vm.disksnapshotcreate": "Take disk snapshot",
    "vm.disksnapshotdelete": "Delete disk snapshot",
    "vm.disksnapshotrename": "Rename disk snapshot",
    "vm.disksnapshotrevert": "Revert to disk snapshot",
    "vm.exec": "Run command",
    "vm.retryexec": "Run command again",
    "vm.save": "Save as template",
    "vm.savetemplate": "Save as template",
    "vm.snapshotcreate": "Take system snapshot",
    "vm.tunnel": "Connect",
    "vm.updateconf": "Change settings",
    "vm.updatenic": "Change NIC",
    "vm.vmgroupadd": "Add to VM group",
    "vm.vmgroupdel": "Remove from VM group",
    "vmgroup.roleadd": "Add role",
    "vmgroup.roledelete": "Delete role",
    "vmgroup.roleupdate": "Edit role",
    "vmpool.calculateshowback": "Calculate cost",
    "vn.add_ar": "Add address range",
    "vn.free_ar": "Remove address range",
    "vn.hold": "Hold address",
    "vn.release": "Release address",
    "vn.reserve": "Reserve addresses",
    "vn.rm_ar": "Remove address range",
    "vn.update_ar": "Edit address range",
    "vntemplate.instantiate": "Create",
    "vrouter.addforward": "Add forward",
    "vrouter.delforward": "Remove forward",
    "vrouter.instantiate": "Create VMs",
    "zone.acceptclock": "Accept the leader's clock",
    "zone.adoptkey": "Change the zone's key",
    "zone.bodies": "Read stored objects",
    "zone.delcertificate": "Remove the public certificate",
    "zone.delreceiver": "Remove a receiver",
    "zone.reclaim": "Reclaim a VM",
    "zone.reclaimgateway": "Reclaim a gateway",
    "zone.giveup": "Stop waiting for a host",
    "zone.handover": "Hand over to a standby",
    "zone.holdlevel": "Hold or release the level",
    "zone.releaseleader": "Release the leader",
    "zone.reportbackup": "Report the state of backups",
    "zone.resetserver": "Reset server",
    "zone.restartserver": "Restart server",
    "zone.setbody": "Edit a stored object",
    "zone.setcertificate": "Set the public certificate",
    "zone.setreceiver": "Add a receiver",
    "zone.testreceiver": "Test a receiver",
    "zone.transferleader": "Transfer leadership",
}

OPERATIONS = {
    "adopt": "Take over from OpenNebula",
    "backup": "Back up",
    "backup-discard": "Discard backup",
    "backup-restore": "Restore backup",
    "delete": "Delete",
    "delete-db": "Delete",
    "deploy": "Deploy",
    "deploy-stopped": "Start",
    "deploy-undeployed": "Start",
    "disk-attach": "Attach disk",
    "disk-detach": "Detach disk",
    "disk-resize": "Resize disk",
    "disk-saveas": "Save disk as image",
    "disk-snapshot-create": "Take disk snapshot",
    "disk-snapshot-delete": "Delete disk snapshot",
    "disk-snapshot-revert": "Revert to disk snapshot",
    "exec": "Run command",
    "exec-cancel": "Cancel command",
    "hold": "Hold",
    "inspect": "Check the state",
    "live-migrate": "Migrate live",
    "migrate": "Migrate",
    "network-update": "Apply network settings",
    "nic-attach": "Attach NIC",
    "nic-detach": "Detach NIC",
    "nic-update": "Change NIC",
    "pci-attach": "Attach PCI device",
    "pci-detach": "Detach PCI device",
    "poweroff": "Power off",
    "poweroff-hard": "Force off",
    "poweroff-saved": "Discard saved memory",
    "reboot": "Reboot",
    "reboot-hard": "Reset",
    "rebuild": "Recreate after a host failure",
    "recreate": "Recreate",
    "release": "Release",
    "relocate": "Move off a failed host",
    "resched": "Move to another host",
    "resize": "Resize",
    "restart": "Restart",
    "restore": "Start",
    "resubmit": "Start",
    "resume": "Start",
    "retire": "Clean up the former host",
    "snapshot-create": "Take system snapshot",
    "snapshot-delete": "Delete system snapshot",
    "snapshot-revert": "Revert to system snapshot",
    "stop": "Stop",
    "suspend": "Suspend",
    "terminate": "Terminate",
    "terminate-hard": "Force terminate",
    "undeploy": "Undeploy",
    "undeploy-hard": "Force undeploy",
    "undeploy-saved": "Discard saved memory",
    "unresched": "Keep on its host",
    "updateconf": "Change settings",
    "wake": "Wake up",
}
"""Labels of the actions of ``one.vm.action``, and of every kind of operation."""

_HOST_STATUSES = {0: "Enable", 1: "Disable", 2: "Take offline"}


def of_operation(name: str) -> str:
    """Return the display label for an action or operation, such as "Power off" for "poweroff".

    An unlisted name is capitalized, with spaces for its dashes and underscores.
    """
    return OPERATIONS.get(name) or _spelled_out(name)


def of_request(word: str) -> str:
    """Return the label for the first word of a log line such as "poweroff by ann".

    A word that is no action or operation, such as "created", is returned unchanged.
    """
    return OPERATIONS.get(word, word)


def _spelled_out(name: str) -> str:
    """Capitalize a name, and put spaces for its dashes and underscores."""
    return name.replace("-", " ").replace("_", " ").capitalize()


def of_call(method: str, parameters: Mapping[str, Any]) -> str:
    """Return the label for the API call in an audit record, such as "Attach disk".

    A non-administrator's copy of the record may lack parameters.
    """
    method = method.removeprefix("one.")
    verb = method.rpartition(".")[2]
    if method == "vm.action":
        return of_operation(str(parameters.get("action") or "act"))
    if method == "host.status":
        return _HOST_STATUSES.get(parameters.get("status", -1), "Enable or disable")
    if verb == "enable":
        return {True: "Enable", False: "Disable"}.get(parameters.get(verb, ""), "Enable or disable")
    return _METHODS.get(method) or _VERBS.get(verb) or _spelled_out(verb)
