"""Builds the rows that a zone has from the start: ID counters, default objects and ACL rules."""

from collections.abc import Iterable, Iterator
from typing import Any

from oned.config import Config
from oned.model.access import rules
from oned.model.access.rules import Rules
from oned.model.pools.objects import PoolObject
from oned.model.tables import counters, orders
from oned.model.tables.entry import Statement
from oned.model.tables.table import Table
from oned.resources.accounts.vdcs import grants
from oned.resources.clusters import Cluster
from oned.resources.datastores.attributes import first_datastores

ONEADMIN_GROUP_NAME = "oneadmin"


def of_tables(
    models: Iterable[type[PoolObject]], tables: Iterable[Table[Any]]
) -> Iterator[Statement]:
    """Yield the statements that create the ID counters and default objects of new tables."""
    yield from (counters.start(table.name, 0) for table in tables if table.has_counter)
    for model in models:
        yield counters.start(model.KIND.table, model.KIND.last_id)
        yield from (initial.insert() for initial in model.first())


def of_datastores(config: Config, oneadmin: str, cluster: Cluster) -> Iterator[Statement]:
    """Yield the statements that create the first datastores, and the ID counter of orders.

    The datastores are added to ``cluster``, the default one, which is modified and stored.
    """
    yield counters.start(orders.TABLE, 0)
    for datastore in first_datastores(config, oneadmin, ONEADMIN_GROUP_NAME):
        cluster.datastores.inline.add(datastore.oid)
        yield datastore.insert()
    yield cluster.update()


def of_groups(
    config: Config, groups: Iterable[int], stored: Rules, last_rule: int
) -> Iterator[Statement]:
    """Yield the statements that give ``groups`` the default VDC's rules that ``stored`` lacks."""
    wanted = [rule for gid in groups for rule in grants.group_rules(config, gid)]
    missing = [rule for rule in wanted if stored.equal_to(rule) is None]
    for oid, rule in enumerate(missing, last_rule + 1):
        yield rules.insert(rule.with_id(oid))
    yield counters.raise_to(rules.TABLE, last_rule + len(missing))
