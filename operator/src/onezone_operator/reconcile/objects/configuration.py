"""Decides which oned.conf the servers get.

A ``spec.config`` that is invalid or not allowed is never written. The zone keeps the oned.conf that
it has, and is managed as usual in every other respect.
"""

from dataclasses import dataclass

from onezone_operator import naming
from onezone_operator.errors import BadConfig
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.zone_config import parse_settings
from onezone_operator.reconcile.allowlist import NOT_ALLOWED, find_refused_settings
from onezone_operator.reconcile.refusals import find_refusal
from onezone_operator.reconcile.servers.rollout import outdated_pods
from onezone_operator.reconcile.steps import Step, Wait, WriteConfigSecret
from onezone_operator.resources.configuration import render_oned_conf
from onezone_operator.resources.mysql import check_mysql_settings


@dataclass(frozen=True, slots=True)
class ConfigChoice:
    """The zone with the oned.conf that its servers get.

    Attributes:
        refusal: why that is not the one which the spec asks for.
        write: the step that writes its secret values, before any pod template names them.
    """

    zone: OneZone
    refusal: Wait | None = None
    write: Step | None = None


def decide_config(zone: OneZone, observed: ObservedZone) -> ConfigChoice:
    """Choose the spec's oned.conf, or the present one if the spec or its Secret is refused."""
    zone, refusal = choose_config(zone, observed)
    write = None if refusal else plan_config_secret(observed)
    if refused := find_refusal(zone, observed, write):
        return ConfigChoice(with_live_config(zone, observed), refused)
    return ConfigChoice(zone, refusal, write)


def plan_config(config: ConfigChoice) -> Step | None:
    """Plan to write oned.conf's secret values, or return a ``Wait`` if no oned.conf is usable."""
    return config.write or (config.refusal if config.zone.oned_conf is None else None)


def plan_refused_config(config: ConfigChoice) -> Wait | None:
    """Return the ``Wait`` that says why the servers keep their oned.conf, or None."""
    return config.refusal


def choose_config(zone: OneZone, observed: ObservedZone) -> tuple[OneZone, Wait | None]:
    """Return the zone with ``oned_conf`` filled in, and a ``Wait`` if spec.config is refused.

    After a refusal, ``oned_conf`` is the ConfigMap's current text, or None if there is none. A zone
    without spec.config is returned unchanged.
    """
    if not zone.spec.config:
        return zone, None
    try:
        settings = parse_settings(zone.spec.config)
        check_mysql_settings(zone, settings)
    except BadConfig as error:
        return with_live_config(zone, observed), _invalid(str(error))
    # This comes first: the status must reveal nothing about a Secret that is not allowed.
    if refused := find_refused_settings(settings, observed.allowed):
        return with_live_config(zone, observed), Wait(NOT_ALLOWED, refused, is_trouble=True)
    if observed.config.problem:
        return with_live_config(zone, observed), _invalid(observed.config.problem)
    text = render_oned_conf(zone, settings, secret_version=observed.config.version)
    return zone.model_copy(update={"oned_conf": text}), None


def plan_config_secret(observed: ObservedZone) -> Step | None:
    """Plan to write the Secret that holds oned.conf with its secret values, if it is outdated.

    Call this only for an accepted spec.config, and before any pod template names the Secret.
    """
    config = observed.config
    return WriteConfigSecret(config.version) if config.version and not config.is_written else None


def plan_spare_config_secret(observed: ObservedZone) -> Step | None:
    """Plan to empty the Secret that holds oned.conf with secret values, or return None.

    That is due once spec.config refers to no Secret, and all pods are up to date. The Secret itself
    is kept.
    """
    if observed.config.version or observed.config.is_written:
        return None
    is_current = observed.statefulset is not None and observed.statefulset.is_current
    return WriteConfigSecret("") if is_current and not outdated_pods(observed) else None


def with_live_config(zone: OneZone, observed: ObservedZone) -> OneZone:
    """Return the zone with the oned.conf that its ConfigMap has now, if any."""
    live = observed.objects.get(("ConfigMap", naming.config_map_name(zone.name)), {})
    return zone.model_copy(update={"oned_conf": (live.get("data") or {}).get(naming.CONFIG_KEY)})


def _invalid(problem: str) -> Wait:
    """Return the wait InvalidConfig, which says why spec.config is not applied."""
    return Wait(
        "InvalidConfig", f"spec.config is not applied: {problem}", is_trouble=True, is_slow=True
    )
