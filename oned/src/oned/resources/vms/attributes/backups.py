"""BACKUP_CONFIG. That of a new VM moves to its element BACKUPS."""

from oned.resources.settings.backup_settings import FIELDS
from oned.resources.vms.attributes.topic import Topic
from oned.template.schema import Schema

SCHEMA = Schema(FIELDS, hinted=tuple(FIELDS)).lenient()
"""As in OpenNebula, a bad value leaves the default."""

TOPIC = Topic(others={"BACKUP_CONFIG": SCHEMA})
