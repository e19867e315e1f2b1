"""The settings of the audit trail."""

from __future__ import annotations

from dataclasses import dataclass

from oned.config.declarations import lenient
from oned.template import types


@dataclass(frozen=True, slots=True)
class AuditSettings:
    """AUDIT: whether calls are recorded, and how much the database keeps. 0 days is no limit."""

    enabled: bool = lenient("ENABLED", types.BOOLEAN, True)
    days: int = lenient("DAYS", types.Integer(0, 36500), 365)
    size_mb: int = lenient("SIZE_MB", types.Integer(1, 4096), 128)
