"""Plans spec.notifications.secretRef, whose receivers the zone stores in its database.

So no pod mounts the Secret, and a change restarts nothing. The zone keeps the Secret's version as
each receiver's source. One from ``onezone notify`` has none, and stays unless a key has its name.
"""

from dataclasses import dataclass
from typing import override

from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.effects import State
from onezone_operator.reconcile.quorum import Diagnosis
from onezone_operator.reconcile.steps import Step, Wait

LEVEL = 9
"""The first zone level that stores receivers."""


@dataclass(frozen=True, slots=True)
class SetReceiver(Step):
    """Give the zone the receiver in the key ``name`` of ``secret``; remove it if that is None."""

    event = "ReceiverChanged"

    leader: str
    name: str
    secret: str | None

    @property
    def sentence(self) -> str:
        if self.secret is None:
            return f"Removing the receiver {self.name}"
        return f"Setting the receiver {self.name} from Secret {self.secret}"

    @override
    def effect(self, state: State) -> State:
        observed = state.observed
        sources = dict(observed.reports[self.leader].receivers)
        sources[self.name] = observed.receivers.source
        if self.secret is None:
            del sources[self.name]
        return state.with_report(self.leader, receivers=tuple(sorted(sources.items())))


def plan_receivers(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis
) -> SetReceiver | Wait | None:
    """Return the next step that makes the zone's receivers the spec's, or a ``Wait`` for it.

    While the Secret is unusable, the zone keeps what it has. A standby has its primary's.
    """
    leader, declared = diagnosis.leader, observed.receivers
    if leader is None or not leader.serving or leader.standby is not None or leader.closed:
        return None
    if declared.problem:
        text = f"spec.notifications.secretRef: {declared.problem}"
        return Wait("ReceiversUnusable", text, is_slow=True)
    stored = dict(leader.receivers)
    for name, source in leader.receivers:
        if source and name not in declared.names:
            return SetReceiver(leader.name, name, None)
    due = [name for name in declared.names if stored.get(name) != declared.source]
    if not (due and zone.spec.notifications and (secret := zone.spec.notifications.secret_ref)):
        return None
    if leader.level is None or leader.level.zone < LEVEL or not zone.api.is_https:
        text = f"Notifications wait until the zone has level {LEVEL}, and serves HTTPS"
        return Wait("ReceiversPending", text, is_slow=True)
    return SetReceiver(leader.name, min(due), secret.name)
