"""spec.jobs: settings of the Jobs that the operator creates for a zone."""

from onezone_operator.models.base import Model
from onezone_operator.models.scheduling import Resources


class Jobs(Model):
    """The Jobs that take and delete backups, and that check the source of a restore or import."""

    resources: Resources | None = None
    """What a Job requests and may use. Absent: backups get the defaults below, and checks get
    spec.resources."""
