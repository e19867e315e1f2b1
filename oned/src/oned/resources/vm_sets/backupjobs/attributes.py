"""The template of a backup job."""

from oned.resources.settings.backup_settings import FIELDS
from oned.resources.vm_sets.backupjobs.model import COVERED
from oned.template import Template, types
from oned.template.schema import Schema

PRIORITY = types.Integer(0, 99)
DATASTORE_ID = types.Integer(-1)

SCHEMA = Schema(
    {
        **FIELDS,
        "BACKUP_VMS": COVERED,
        "DATASTORE_ID": DATASTORE_ID,
        "EXECUTION": types.Choice("SEQUENTIAL", "PARALLEL"),
        "RESET": types.BOOLEAN,
        "PRIORITY": PRIORITY,
    },
    guarded=("BACKUP_VMS", "DATASTORE_ID", "KEEP_LAST", "BACKUP_VOLATILE", "FS_FREEZE"),
    rewritten=(*FIELDS, "BACKUP_VMS", "EXECUTION"),
)

_DEFAULTS = {"BACKUP_VMS": "", "EXECUTION": "SEQUENTIAL"}


def complete(template: Template) -> None:
    """Add the defaults to a job's template. Backup settings get none: each VM's own apply."""
    for name, value in _DEFAULTS.items():
        template.set(name, template.get(name) or value)
