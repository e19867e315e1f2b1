"""The production profile: the protections that a zone needs before it is relied on.

``oned bootstrap`` and ``oned harden`` apply it, and the notice ``not_production`` names what a zone
lacks. The operator has its own copy; tests compare both with docs/development/contracts.md.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum
from types import MappingProxyType


class Protection(StrEnum):
    """A part of the profile, by its name in the contract."""

    HTTPS = "https"
    CREDENTIALS = "credentials"
    SEALING = "sealing"
    BACKUPS = "backups"
    RETENTION = "retention"


RETENTION: Mapping[str, int] = MappingProxyType(
    {"DONE_VM_DAYS": 90, "HISTORY_DAYS": 365, "ACCOUNTING_DAYS": 730}
)
"""The items of RETENTION in oned.conf."""

BACKUP_HOUR = 2
"""The hour of the day in which the nightly backup starts."""

BACKUPS_KEPT = 7

RECOVERY_KEY = "recovery.key"
"""The file beside oned.conf in which ``oned bootstrap`` leaves the new recovery key, for root only.

It waits there for a person to take it away, and never gets into a backup or to another server.
"""
