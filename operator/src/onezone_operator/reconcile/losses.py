"""Lists what a zone has lost of its irreplaceable objects, which ``models.inventory`` declares."""

from collections.abc import Iterator
from datetime import datetime

from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.backup.backups import explain_lost_backups
from onezone_operator.reconcile.bootstrap.forced_bootstrap import keeps_volumes
from onezone_operator.reconcile.keys import plan_lost_keys, plan_restored_keys, plan_unusable_keys
from onezone_operator.reconcile.quorum import Diagnosis
from onezone_operator.reconcile.servers.lost_volumes import plan_deleted_volumes, plan_lost_data
from onezone_operator.reconcile.steps import Wait


def list_losses(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, now: datetime
) -> Iterator[Wait]:
    """Yield a ``Wait`` with advice for each loss, in the order in which to repair them.

    Keys that are about to be restored are left out, and so are volumes during a rebuild.
    """
    waits = []
    if plan_restored_keys(zone, observed) is None:
        waits.append(plan_lost_keys(zone, observed, now))
    if not keeps_volumes(observed):
        waits.append(plan_deleted_volumes(zone, observed, diagnosis))
        waits.append(plan_lost_data(zone, observed, diagnosis))
    waits += [plan_unusable_keys(zone, observed, diagnosis), explain_lost_backups(zone, observed)]
    yield from filter(None, waits)


def plan_loss(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, now: datetime
) -> Wait | None:
    """Return the ``Wait`` for the first loss, or None if nothing is lost."""
    return next(list_losses(zone, observed, diagnosis, now), None)
