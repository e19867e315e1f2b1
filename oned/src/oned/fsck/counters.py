"""Checks that no counter would give out an ID that is in use."""

import json
from collections.abc import Iterator

from oned.fsck.content import Content
from oned.fsck.findings import Finding
from oned.fsck.objects import VM, ZONE
from oned.model.tables.repairs import RaiseCounter

_USES = (
    ("acl", "acl", "oid"),
    ("gateway_forwards", "gateway_forwards", "id"),
    ("hook_queue", "hook_queue", "oid"),
    (
        "open_orders",
        "open_orders",
        "iif(json_valid(body), json_extract(body, '$.order.sequence'), 0)",
    ),
    ("object_tasks", "object_tasks", "id"),
    ("operations", "operations", "id"),
    ("placements", "placements", "epoch"),
    ("scheduled_actions", "scheduled_actions", "id + 1"),
    ("scheduled_actions", "backupjob_schedules", "id + 1"),
    ("vm_backups", "vm_backups", "turn"),
    ("vm_log", "vm_log", "oid & 0xFFFFFFFF"),
    (VM, "vm_accounting", "vm"),
)
"""A counter, a table that has its IDs, and their column. Each pool has a counter, too."""


def check(content: Content) -> Iterator[Finding]:
    """Yield a finding, with a fix, for each counter that is below an ID in use.

    A missing counter is reported if its kind of ID is in use.
    """
    used = {table: max(pool) for table, pool in content.pools.items() if pool}
    for counter, table, column in _USES:
        for (highest,) in content.select(table, f"max({column})"):
            if highest is not None:
                used[counter] = max(highest, used.get(counter, highest))
    zone_id = json.loads(content.attribute("ONED_FEDERATION") or "{}").get("zone_id", 0)
    if zone := content.pools[ZONE].get(zone_id):
        servers = [server.number("ID") for server in zone.each("SERVER_POOL/SERVER")]
        used["zone_server"] = max(servers, default=-1)
    stored = dict(content.select("pool_control", "tablename, last_oid"))
    for counter, highest in used.items():
        if counter not in stored or stored[counter] < highest:
            state = f"is {stored[counter]}" if counter in stored else "is missing"
            text = f"the counter of {counter} {state}, but ID {highest} is in use"
            yield Finding(text, (RaiseCounter(counter, highest),))
