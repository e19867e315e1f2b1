"""The template of a backup job."""

from oned.resources.settings.backup_settings import FIELDS
from oned.resources.vm_sets.backupjobs.model import VMS
from oned.template import Template, types
from oned.template.schema import Schema

PRIORITY = types.Integer(0, 99)
DATASTORE_ID = types.Integer(-1)

SCHEMA = Schema(
    {
        **FIELDS,
        "BACKUP_VMS": VMS,
        "DATASTORE_ID": DATASTORE_ID,
        "EXECUTION": types.Choice("SEQUENTIAL", "PARALLEL"),
        "RESET": types.BOOLEAN,
        "PRIORITY": PRIORITY,
    },
    guarded=("BACKUP_VMS", "DATASTORE_ID", "KEEP_LAST", "BACKUP_VOLATILE", "FS_FREEZE"),
    rewritten=(*FIELDS, "BACKUP_VMS", "EXECUTION"),
)

_DEFAULTS = {
    "BACKUP_VMS": "",
    "KEEP_LAST": "0",
    "BACKUP_VOLATILE": "NO",
    "FS_FREEZE": "NONE",
    "MODE": "FULL",
    "EXECUTION": "SEQUENTIAL",
}


def complete(template: Template) -> None:
    """Set each missing attribute of a job's template to OpenNebula's default."""
    for name, value in _DEFAULTS.items():
        template.set(name, template.get(name) or value)
    if template.get("MODE") == "INCREMENT":
        template.set("INCREMENT_MODE", template.get("INCREMENT_MODE") or "CBT")
