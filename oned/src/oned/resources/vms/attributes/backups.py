"""Declares BACKUP_CONFIG. When a VM is created, it moves into the VM's BACKUPS element."""

from oned.resources.settings.backup_settings import FIELDS
from oned.resources.vms.attributes.topic import Topic
from oned.template.schema import Schema

SCHEMA = Schema(FIELDS, hinted=tuple(FIELDS)).lenient()
"""As in OpenNebula, a bad value leaves the default."""

TOPIC = Topic(others={"BACKUP_CONFIG": SCHEMA})
