"""Lets the scheduler find marked and migrating VMs without reading all of them."""

from typing import NamedTuple

from oned.model.tables.table import Table


class Mark(NamedTuple):
    """A VM whose RESCHED was set. The scheduler deletes the row once that flag is clear."""

    vm: int
    host_id: int


class Route(NamedTuple):
    """The hosts of an open migration; ``new_cluster`` is -1 if the VM stays in its cluster."""

    vm: int
    source_id: int
    target_id: int
    new_cluster: int


MARKS = Table("resched_marks", Mark, shared=False)
ROUTES = Table("migration_routes", Route, indexes=(("new_cluster",),), shared=False)
