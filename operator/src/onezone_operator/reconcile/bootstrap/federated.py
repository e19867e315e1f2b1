"""Checks and describes the effect of a Restore or RecoverQuorum task on a zone's federation.

A restored master takes its slaves' newer accounts, unless the task sets rollBackAccounts. A task's
preview tells the user what it will do.
"""

from onezone_operator.models.onezone import OneZone
from onezone_operator.models.onezonetask import OneZoneTask


def find_refusal(zone: OneZone, task: OneZoneTask) -> str | None:
    """Return an error message if the task sets rollBackAccounts but cannot use it, or else None."""
    if not task.spec.roll_back_accounts:
        return None
    federation = zone.status.federation
    if federation is None or federation.role != "master":
        return "rollBackAccounts is only for the master of a federation, and this zone is none"
    return None


def describe(zone: OneZone, task: OneZoneTask) -> list[str]:
    """Return the preview's sentences on the task's effect on a federation, or [] without one."""
    if (federation := zone.status.federation) is None:
        return []
    if federation.role != "master":
        effect = "The zone is a slave: it copies users and other shared objects from its master."
    elif task.spec.roll_back_accounts:
        effect = (
            "The zone is a master. No zone can change users or other shared objects until you run"
            " 'onezone federation resume --roll-back', which gives all zones those of the backup."
        )
    else:
        effect = (
            "The zone is a master: it takes newer users and other shared objects from its slaves."
            " Until then no zone can change them. The condition FederationReady says if it waits"
            " for you."
        )
    sentences = [
        effect,
        "The zone's Secret must have the password that oneadmin has in the other zones.",
    ]
    if task.spec.type == "Restore":
        sentences.append("A backup from before the zone federated takes it out of the federation.")
    return sentences
