"""The data migrations that encrypt secrets which release 0.1 stored as clear text."""

from functools import partial

from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls.data_migrations import DataMigration
from oned.model.calls.draft import Draft
from oned.model.common import sealing
from oned.model.pools import encryption
from oned.model.pools.objects import PoolObject
from oned.model.tables.levels import Level
from oned.model.zones import Zone
from oned.resources.documents import Document
from oned.template import Template


def _encrypt(model: type[PoolObject], draft: Draft, oid: int) -> None:
    """Encrypt the secret attributes of one object in ``draft``, if it has any."""
    paths = sealing.encrypted_paths(draft.call, model.KIND)
    if paths and encryption.values(draft.call.load(model, oid).template, paths):
        # Without former values, a missing or wrong key fails the batch instead of skipping the row.
        sealing.seal(draft, model.KIND, draft.edit(model, oid).template, old=Template())


MIGRATIONS = [
    DataMigration(
        f"{model.KIND.word}-secrets", Level.OPERATIONS, model.KIND.rows, partial(_encrypt, model)
    )
    for model in (User, Group, Document, Zone)
]
