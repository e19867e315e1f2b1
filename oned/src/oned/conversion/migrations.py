"""Declares the data migrations of the conversion. ``gate.MIGRATIONS`` has their order.

Their names are stored, and an earlier release may have run a part of any of them.
"""

from functools import partial

from oned.conversion import accounts, lists, runs, vms
from oned.conversion.history import Level
from oned.model.accounts.groups import Group
from oned.model.accounts.quotas import GROUPS, USERS
from oned.model.accounts.users import User
from oned.model.calls.data_migrations import DataMigration
from oned.model.zones import Zone
from oned.resources.clusters import Cluster
from oned.resources.datastores import Datastore
from oned.resources.documents import Document
from oned.resources.images import Image
from oned.resources.networks import Network
from oned.resources.vms.model import Vm

MIGRATIONS: dict[str, DataMigration] = {}
"""The data migrations by name. A zone runs those whose level is above its own."""


class _Migration(DataMigration):
    def __post_init__(self) -> None:
        """Register the migration in ``MIGRATIONS``, apart from those of an open zone."""
        MIGRATIONS[self.name] = self


_VMS = Vm.KIND.rows

_Migration("vm-placements", _VMS, runs.add_rows, Level.OPERATIONS)
for _model in (Group, Cluster, Image, Datastore):
    _step = partial(lists.move_references, _model)
    _Migration(f"{_model.KIND.root.lower()}-references", _model.KIND.rows, _step, Level.OPERATIONS)
_Migration("user-usage", USERS.table, partial(lists.move_usage, USERS), Level.OPERATIONS)
_Migration("group-usage", GROUPS.table, partial(lists.move_usage, GROUPS), Level.OPERATIONS)
_Migration("leases", Network.KIND.rows, lists.move_leases, Level.OPERATIONS)
for _owner in (User, Group, Document, Zone):
    _encrypt = partial(accounts.encrypt, _owner)
    _Migration(f"{_owner.KIND.word}-secrets", _owner.KIND.rows, _encrypt, Level.OPERATIONS)
_Migration("vm-accounting", _VMS, vms.account, Level.OPERATIONS)
_Migration("vm-short-forms", _VMS, vms.derive_rows, Level.OPERATIONS)

# The short forms gain aliases and PCI NICs, and volatile disks their datastore.
_Migration("vm-devices", _VMS, vms.derive_rows, Level.SAFEGUARDS)
_Migration("vm-uuids", _VMS, vms.index_uuid, Level.SAFEGUARDS)
_Migration("vm-leases", _VMS, vms.refund_unleased, Level.SAFEGUARDS)

_Migration("provider-tokens", User.KIND.rows, accounts.shorten_tokens, Level.SHARED_FAULTS)
_Migration("image-error-codes", Image.KIND.rows, vms.store_error_code, Level.SHARED_FAULTS)
