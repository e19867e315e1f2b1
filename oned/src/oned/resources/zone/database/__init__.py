"""The API methods behind ``onedb``. They take the place of OpenNebula's raw SQL.

Begin with ``bodies``.

- ``bodies`` shows and replaces bodies, and ``editing`` validates an edited one
- ``repair`` applies the fixes that ``oned.fsck`` has computed
- ``purging`` deletes terminated VMs, old history, and old accounting
- ``access`` restricts all these methods to oneadmin
"""

from oned.model.calls.registry import Registry
from oned.resources.zone.database import bodies, purging, repair


def register(registry: Registry) -> None:
    for module in (bodies, purging, repair):
        module.register(registry)
