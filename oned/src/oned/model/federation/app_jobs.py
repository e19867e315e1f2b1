"""Defines the tables for pending work on the file of a marketplace app.

The master zone records a job, such as copying or deleting the file. The zone that the marketplace
belongs to carries it out.
"""

from typing import NamedTuple

from oned.model.tables.table import Table


class Job(NamedTuple):
    """What a LOCKED app waits for. The row is shared, and an app has at most one.

    Attributes:
        zone_id: the zone that does the work.
        ticket: distinguishes it from the app's earlier and later jobs.
        origin_time: REGTIME of the image to publish, since a restored zone reuses IDs.
    """

    oid: int
    zone_id: int
    ticket: str
    purpose: str
    origin_time: int = 0


class Progress(NamedTuple):
    """A job that this zone has begun. The row is local, and stays until the job is gone.

    Attributes:
        outcome: ``DONE`` or ``FAILED``; empty while its order is open.
        detail: the MD5 of a published file, or the reason for a failure.
    """

    oid: int
    ticket: str
    outcome: str = ""
    detail: str = ""


DONE = "done"
FAILED = "failed"
DETAIL_MAX = 2048

JOBS = Table("federation_app_jobs", Job, shared=True)
PROGRESS = Table("federation_app_progress", Progress, shared=False)
