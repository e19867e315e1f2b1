"""The methods behind ``onedb``. They take the place of OpenNebula's raw SQL.

bodies   shows and replaces the stored XML of an object
repair   applies what ``oned.fsck`` has worked out
purging  deletes VMs that are done, old history, and old accounting
"""

from oned.model.calls.registry import Registry
from oned.model.tables.levels import Level
from oned.resources.zone.database import bodies, purging, repair


def register(registry: Registry) -> None:
    with registry.since(Level.OPERATIONS):
        for module in (bodies, purging, repair):
            module.register(registry)
