"""What the planners of one reconciliation share. Each value is derived at most once."""

from dataclasses import dataclass, replace
from datetime import datetime
from functools import cached_property, partial

from onezone_operator import naming
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.bootstrap.importing import approved_digest
from onezone_operator.reconcile.bootstrap.restore import (
    forced_bootstrap_text,
    is_restored,
    mounted_source,
    restore_storage,
)
from onezone_operator.reconcile.bootstrap.retirement import retired_request
from onezone_operator.reconcile.bootstrap.source_check import checked_storages
from onezone_operator.reconcile.identity import is_bootstrapped, zone_uuid
from onezone_operator.reconcile.objects.companions import plan_companions
from onezone_operator.reconcile.objects.configuration import ConfigChoice, decide_config
from onezone_operator.reconcile.objects.drift import plan_drift
from onezone_operator.reconcile.objects.policies import backup_storages
from onezone_operator.reconcile.protocols import Stage, choose_stage
from onezone_operator.reconcile.quorum import Diagnosis, diagnose
from onezone_operator.reconcile.refusals import find_refusal
from onezone_operator.reconcile.servers.membership import initial_replicas, known_size
from onezone_operator.reconcile.servers.placement import initial_placement
from onezone_operator.reconcile.servers.upgrade import hold_image
from onezone_operator.reconcile.servers.volumes import plan_volumes
from onezone_operator.reconcile.steps import Step
from onezone_operator.resources.children import Shape


@dataclass(frozen=True)
class Facts:
    """The arguments of planners, by the names of their parameters.

    Attributes:
        original: the facts of which these are a view with another ``zone``.
    """

    zone: OneZone
    observed: ObservedZone
    now: datetime
    original: Facts | None = None

    def configured(self) -> Facts:
        """Return the facts with the zone that has the chosen oned.conf."""
        return replace(self, zone=self.config.zone, original=self)

    def deployable(self) -> Facts:
        """Return the facts with the chosen oned.conf, and an image that may be rolled out."""
        return replace(self, zone=hold_image(self.config.zone, self.observed), original=self)

    @cached_property
    def config(self) -> ConfigChoice:
        """The oned.conf that the servers get."""
        return self.original.config if self.original else decide_config(self.zone, self.observed)

    @cached_property
    def stage(self) -> Stage:
        """The stage of the move to HTTPS."""
        if self.original:
            return self.original.stage
        return choose_stage(self.zone, self.observed, self.now)

    @cached_property
    def diagnosis(self) -> Diagnosis:
        """The zone's leader, members and health."""
        return diagnose(self.observed, zone_uuid=zone_uuid(self.zone, self.observed))

    @property
    def is_new(self) -> bool:
        """Whether the CA or the StatefulSet, which all later steps need, is missing."""
        authority = self.observed.authority
        return not (self.observed.statefulset and authority and authority.fingerprint)

    @property
    def token(self) -> str:
        """The hash of the token that joins a federation."""
        return self.observed.token

    @cached_property
    def servers(self) -> int:
        """How many servers need a certificate: all that are desired, have a pod or are members."""
        statefulset = self.observed.statefulset
        pods = statefulset.replicas if statefulset is not None else 0
        return max(self.zone.spec.replicas, pods, known_size(self.zone, self.diagnosis))

    @cached_property
    def volume_step(self) -> Step | None:
        """The next change of the volumes, or the wait for one."""
        return plan_volumes(self.zone, self.observed, self.diagnosis, self.shape)

    @cached_property
    def companion_steps(self) -> tuple[Step, ...]:
        """The steps for FireEdge and OneFlow, with a wait in place of each refused one."""
        zone, observed = self.zone, self.observed
        if not zone.spec.has_companions and zone.status.companions is None:
            return ()
        drift = partial(plan_drift, zone, observed)
        steps = plan_companions(zone, observed, self.diagnosis, drift, self.now)
        return tuple(find_refusal(zone, observed, step) or step for step in steps)

    @cached_property
    def shape(self) -> Shape:
        """The inputs, besides the spec, from which the zone's manifests are built.

        An existing StatefulSet's replica count is kept: only the steps that scale change it.
        """
        zone, observed, diagnosis = self.zone, self.observed, self.diagnosis
        statefulset = observed.statefulset
        replicas = initial_replicas(zone, observed) if statefulset is None else statefulset.replicas
        has_seed = not (is_bootstrapped(zone, observed) or is_restored(zone))
        return Shape(
            zone_uuid=str(zone_uuid(zone, observed)),
            replicas=replicas,
            voters=len(diagnosis.voters) or known_size(zone, diagnosis) or replicas,
            bootstrap=naming.server_name(zone.name, 0) if has_seed else "",
            live_stateful_set=observed.objects.get(("StatefulSet", zone.name)),
            forced_bootstrap=forced_bootstrap_text(zone, observed),
            retired_bootstrap=retired_request(zone, observed, diagnosis),
            restore_storage=restore_storage(zone, observed),
            recovery_key=source.key if (source := mounted_source(zone, observed)) else None,
            import_digest=approved_digest(zone, observed),
            backup_storages=backup_storages(zone, observed) + checked_storages(zone, observed),
            placement=initial_placement(zone, observed),
        )
