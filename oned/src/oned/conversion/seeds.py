"""Builds the change that raises a zone to the floor: what each level adds to it."""

from collections.abc import Iterator

from oned.config import Config
from oned.conversion.history import TABLE_LEVELS, Level
from oned.conversion.migrations import MIGRATIONS
from oned.model.access import rules
from oned.model.access.callers import ONEADMIN
from oned.model.access.rules import Rules
from oned.model.accounts.users import User
from oned.model.calls.data_migrations import PROGRESS
from oned.model.federation import membership
from oned.model.tables import counters, levels
from oned.model.tables.entry import Change, Reader, Statement
from oned.model.tables.levels import FLOOR
from oned.model.tables.table import Layout
from oned.resources.accounts.vdcs import grants
from oned.resources.catalogue import DATA_MIGRATIONS, MODELS, TABLES
from oned.resources.clusters import DEFAULT, Cluster
from oned.resources.zone import defaults


def raised(reader: Reader, config: Config) -> Change:
    """Return the change that raises the zone to the floor, and starts its data migrations.

    No other change may happen until it is applied.
    """
    before = levels.of(reader)
    due = [
        migration.start(reader)
        for migration in (*MIGRATIONS.values(), *DATA_MIGRATIONS.values())
        if migration.is_automatic and before < migration.level <= FLOOR
    ]
    started = [PROGRESS.insert(progress) for progress in due if progress]
    return Change((*_added(reader, before, config), *levels.reached(FLOOR), *started))


def _added(reader: Reader, before: int, config: Config) -> Iterator[Statement]:
    """Yield the statements for the counters, objects and rules of the levels above ``before``."""

    def is_new(table: Layout) -> bool:
        return before < TABLE_LEVELS.get(table.name, table.level) <= FLOOR

    models = [model for model in MODELS if is_new(model.KIND.rows)]
    yield from defaults.of_tables(models, filter(is_new, TABLES))
    if before >= Level.OPERATIONS:
        return
    found = reader.rows("SELECT oid FROM group_pool WHERE oid != ? ORDER BY oid", (ONEADMIN,))
    groups = [int(oid or 0) for (oid,) in found]
    stored = Rules.read(reader, zone_id=membership.zone_id(reader))
    gets_rules = before < Level.VMS
    if gets_rules:
        oneadmin = User.load(reader, ONEADMIN)
        assert oneadmin is not None
        cluster = Cluster.load(reader, DEFAULT) or Cluster.first()[0]
        yield from defaults.of_datastores(config, oneadmin.name, cluster)
        yield from defaults.of_groups(
            config, groups, stored, counters.last_oid(reader, rules.TABLE)
        )
    yield from grants.first_rows(config, groups, lambda rule: gets_rules or stored.equal_to(rule))
