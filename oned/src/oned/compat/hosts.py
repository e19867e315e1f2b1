"""What releases up to 0.6 had for asking a host before its first use."""

from __future__ import annotations

from oned.controller.drivers.interface import Driver
from oned.controller.witnesses import AskingDriver, Shell, Witnesses
from oned.resources.zone.restores import testimony
from oned.transactions.changes import Changes

TOKEN_SCRIPT = testimony.script(watches=False)


def asking_first(driver: Driver, shell: Shell, changes: Changes) -> AskingDriver:
    """Wrap ``driver`` as the class ``AskingFirst`` did, without marks."""
    return AskingDriver(Witnesses(None, changes, shell), driver)
