"""The settings of the audit trail."""

from dataclasses import dataclass

from oned.config import kinds
from oned.config.declarations import lenient, retains
from oned.template import types


@dataclass(frozen=True, slots=True)
class AuditSettings:
    """AUDIT: whether calls are recorded, and how much the database keeps. 0 days is no limit."""

    enabled: bool = retains(lenient("ENABLED", types.BOOLEAN, True), safest=True)
    days: int = retains(lenient("DAYS", kinds.DAYS, 365), safest=0)
    size_mb: int = retains(lenient("SIZE_MB", types.Size(1, 4096), 128), safest=4096)
