"""The production profile: the protections that a zone needs before it is relied on.

``oned bootstrap`` and ``oned harden`` apply it, and the notice ``not_production`` names what a zone
lacks. The operator has its own copy; tests compare both with docs/development/contracts.md.
"""

import ipaddress
from collections.abc import Callable
from enum import StrEnum
from typing import NamedTuple

from oned.config.settings import Config
from oned.template import with_attributes


class Protection(StrEnum):
    """A part of the profile, by its name in the contract."""

    HTTPS = "https"
    CREDENTIALS = "credentials"
    SEALING = "sealing"
    BACKUPS = "backups"
    RETENTION = "retention"
    TOKENS = "tokens"


RETENTION = frozendict(DONE_VM_DAYS=90, HISTORY_DAYS=365, ACCOUNTING_DAYS=730)
"""The items of RETENTION in oned.conf."""

BACKUP_HOUR = 2
"""The hour of the day in which the nightly backup starts."""

BACKUPS_KEPT = 7

RECOVERY_KEY = "recovery.key"
"""The file beside oned.conf in which ``oned bootstrap`` leaves the new recovery key, for root only.

It waits there for a person to take it away, and never gets into a backup or to another server.
"""


def has_retention(config: Config) -> bool:
    """Return True if somebody has chosen a RETENTION, even one that keeps everything.

    The line of the shipped oned.conf, in which all three items are 0, is nobody's choice.
    """
    items = config.attributes.vector("RETENTION")
    return items is not None and dict(items) != dict.fromkeys(RETENTION, "0")


def with_retention(text: str) -> str:
    """Return the oned.conf ``text`` with the profile's RETENTION. Raises ``TemplateError``."""
    items = ", ".join(f"{name} = {days}" for name, days in RETENTION.items())
    return with_attributes(text, f"RETENTION = [ {items} ]", ["RETENTION"])


class Setting(NamedTuple):
    """An attribute of oned.conf that the profile adds, unless somebody has chosen its value.

    Attributes:
        effect: what it makes a server do, as a phrase that follows "to".
    """

    name: str
    is_chosen: Callable[[Config], bool]
    added_to: Callable[[str], str]
    effect: str


SETTINGS = (
    Setting(
        "RETENTION",
        has_retention,
        with_retention,
        f"purge VMs {RETENTION['DONE_VM_DAYS']} days after their end, history after"
        f" {RETENTION['HISTORY_DAYS']} days, and accounting after {RETENTION['ACCOUNTING_DAYS']}",
    ),
)


def missing(config: Config) -> list[Setting]:
    """Return the profile's settings for which nobody has chosen a value."""
    return [setting for setting in SETTINGS if not setting.is_chosen(config)]


def with_settings(text: str, config: Config) -> str:
    """Return oned.conf's ``text`` with the ``missing`` settings. Raises ``TemplateError``."""
    for setting in missing(config):
        text = setting.added_to(text)
    return text


def is_on_loopback(config: Config) -> bool:
    """Return True if no other machine can reach the API.

    Such a zone is a trial, which needs neither HTTPS nor a schedule of backups.
    """
    try:
        return ipaddress.ip_address(config.listen_address).is_loopback
    except ValueError:
        return config.listen_address.lower() == "localhost"
