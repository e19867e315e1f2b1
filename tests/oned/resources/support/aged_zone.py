"""Finds the queries whose cost grows with the number of terminated VMs."""

from contextlib import closing

from oned.storage.reading import Reading
from tests.oned.resources.support.busy_zone import Zone
from tests.oned.resources.support.decisions import Known

ADDED_VMS = 20
"""Fewer than any query reads at once, so that paging hides nothing."""


def record_queries(monkeypatch, reader=Reading):
    """Return a dict that gets each query of this process, with its first parameters."""
    queries = {}
    for owner, name in ((Known, "rows"), (reader, "rows"), (reader, "scan")):

        def recording(self, sql, parameters=(), original=getattr(owner, name)):  # noqa: B008
            queries.setdefault(sql, parameters)
            return original(self, sql, parameters)

        monkeypatch.setattr(owner, name, recording)
    return queries


def growing(queries):
    """Return those on which SQLite spends a step or more for each further terminated VM."""
    queries, costs = dict(queries), []
    with closing(Known()) as known:
        zone = Zone(known)
        for _ in range(2):
            for _ in range(ADDED_VMS):
                vm = zone.deploy(
                    "DISK=[IMAGE_ID=0] NIC=[NETWORK_ID=0] GRAPHICS=[TYPE=VNC]"
                    " SCHED_ACTION=[ACTION=reboot, TIME=+90000]",
                    host=1,
                )
                zone.act("terminate-hard", vm)
            costs.append({sql: _steps(known, sql, values) for sql, values in queries.items()})
    return [sql for sql in queries if costs[1][sql] - costs[0][sql] >= ADDED_VMS]


def _steps(known, sql, parameters):
    steps = []
    known._connection.set_progress_handler(lambda: steps.append(1), 1)
    known.rows(sql, parameters)
    known._connection.set_progress_handler(None, 1)
    return len(steps)
