"""The steps that write and read the bundle of a sealed backup. ``execute.bundles`` executes them.

Each step's ``sentence`` describes it to users.
"""

from dataclasses import dataclass
from datetime import datetime
from typing import override

from onezone_operator import naming
from onezone_operator.models.onezonebackup import OneZoneBackup
from onezone_operator.reconcile.effects import State
from onezone_operator.reconcile.steps import CreateObject, Notice, Step


class BundleStep(Step):
    """A step that writes or reads a bundle, or creates its key."""

    __slots__ = ()


@dataclass(frozen=True, slots=True)
class CreateRecoveryKey(BundleStep):
    """Generate the zone's recovery key, and store it with its sealing key in a new Secret."""

    event = "RecoveryKeyCreated"

    @property
    def sentence(self) -> str:
        return "Creating the recovery key for sealed backups"

    @override
    def effect(self, state: State) -> State:
        return state.with_part("sealing", default_key="InCluster")


@dataclass(frozen=True, slots=True)
class WriteDeposit(BundleStep):
    """Give the servers the sealing key, and the zone's bundle, encrypted to the recovery key."""

    @property
    def sentence(self) -> str:
        return "Encrypting the spec and the Secrets for sealed backups"

    @override
    def effect(self, state: State) -> State:
        return state.with_part("sealing", has_deposit=True)


@dataclass(frozen=True, slots=True)
class StartSealedBackup(BundleStep, CreateObject):
    """Write a new deposit and create the backup's Job, or else fail the backup."""

    backup: OneZoneBackup
    now: datetime


@dataclass(frozen=True, slots=True)
class RestoreSettings(BundleStep):
    """Complete a new zone's spec from its bundle, and create the missing Secrets and ConfigMaps."""

    event = "SettingsRestored"

    @property
    def sentence(self) -> str:
        return "Restoring the spec and the Secrets of the sealed backup"

    @property
    def notice(self) -> Notice:
        """The Event for this step, which points to the list of settings that were left out."""
        hint = f"The annotation {naming.UNSEALED_ANNOTATION} lists what was left out"
        return Notice("Normal", self.event, f"{self.sentence}. {hint}")

    @override
    def effect(self, state: State) -> None:
        """The new spec comes from a Secret, which a plan never sees."""


@dataclass(frozen=True, slots=True)
class RestoreAddresses(BundleStep):
    """Give an active zone the fields that it could not share with its original."""

    event = "SettingsRestored"

    @property
    def sentence(self) -> str:
        return "Restoring the addresses and the backup schedule, now that the zone is active"

    @override
    def effect(self, state: State) -> None:
        """The new spec comes from a Secret, which a plan never sees."""
