"""Keeps the Python names of earlier releases working. The project itself uses none of them.

A package that has former paths calls ``install`` at the end of its ``__init__``.
``code_of_image`` reads the errors that earlier servers stored.
"""

from __future__ import annotations

import inspect
import re
import sys
from collections.abc import Callable
from functools import wraps
from pkgutil import resolve_name
from typing import Any, TypeVar, cast

_F = TypeVar("_F", bound=Callable[..., Any])

_MOVED = {
    "aliases": "compat",
    "fixtures.succession:bequest": "fixtures.succession:inherited_status",
    "handlers.leadership": "handlers.lease_holder",
    "handlers.leadership:Leadership": "handlers.lease_holder:LeaseHolder",
    "kube.informer:DOUBT_SECONDS": "kube.informer:RESTART_INTERVAL_SECONDS",
    "kube.informer:Informers.doubt": "kube.informer:Informers.restart_watches",
    "kube.ports": "kube.interface",
    "models.backups:Bootstrap": "models.bootstrap:Bootstrap",
    "models.onezone:Amounts": "models.scheduling:Amounts",
    "models.onezone:HostName": "models.base:HostName",
    "models.onezone:IssuerReference": "models.tls:IssuerReference",
    "models.onezone:MaintenanceWindow": "models.updates:MaintenanceWindow",
    "models.onezone:MetalLB": "models.endpoint:MetalLB",
    "models.onezone:RetentionPolicy": "models.storage:RetentionPolicy",
    "models.onezone:StringMap": "models.base:StringMap",
    "models.onezone:Toleration": "models.scheduling:Toleration",
    "naming:CLUSTER_RULES": "rbac:CLUSTER_RULES",
    "naming:FOUNDING_KEY": "naming:FORCED_BOOTSTRAP_KEY",
    "naming:LEASE_RULES": "rbac:LEASE_RULES",
    "naming:RBAC_RULES": "rbac:RBAC_RULES",
    "naming:VOLUME_RULES": "rbac:VOLUME_RULES",
    "plugin.acts": "plugin.operations",
    "reconcile.allowance": "reconcile.allowlist",
    "reconcile.allowlist:AMAZON": "reconcile.allowed_fields:AMAZON",
    "reconcile.allowlist:AMAZON_STS": "reconcile.allowed_fields:AMAZON_STS",
    "reconcile.backup_status": "reconcile.backup.backup_status",
    "reconcile.backup_status:BackupVerdict": "reconcile.verdict:Verdict",
    "reconcile.backups": "reconcile.backup.backups",
    "reconcile.certificates": "reconcile.objects.certificates",
    "reconcile.conditions": "reconcile.reporting.conditions",
    "reconcile.configuration": "reconcile.objects.configuration",
    "reconcile.console": "reconcile.objects.console",
    "reconcile.fencing": "reconcile.servers.fencing",
    "reconcile.forced_bootstrap": "reconcile.bootstrap.forced_bootstrap",
    "reconcile.founding": "reconcile.bootstrap.forced_bootstrap",
    "reconcile.founding:Founding": "reconcile.bootstrap.forced_bootstrap:ForcedBootstrap",
    "reconcile.founding:plan_founding": (
        "reconcile.bootstrap.forced_bootstrap:plan_forced_bootstrap"
    ),
    "reconcile.hibernation": "reconcile.servers.hibernation",
    "reconcile.importing": "reconcile.bootstrap.importing",
    "reconcile.leadership": "reconcile.leader_election",
    "reconcile.level": "reconcile.servers.level",
    "reconcile.membership": "reconcile.servers.membership",
    "reconcile.notices": "reconcile.reporting.notices",
    "reconcile.notices:notice_of_step": "compat:notice_of_step",
    "reconcile.pod_rules:pod_uses": "compat:pod_uses",
    "reconcile.policies": "reconcile.objects.policies",
    "reconcile.recovery": "reconcile.bootstrap.point_in_time",
    "reconcile.restore": "reconcile.bootstrap.restore",
    "reconcile.restore:founding_text": "reconcile.bootstrap.restore:forced_bootstrap_text",
    "reconcile.rollout": "reconcile.servers.rollout",
    "reconcile.routing": "reconcile.servers.routing",
    "reconcile.schedule": "reconcile.backup.schedule",
    "reconcile.seed": "reconcile.bootstrap.seed",
    "reconcile.seed:initial_replicas": "reconcile.servers.membership:initial_replicas",
    "reconcile.servers.membership:lacks_pods": "compat:lacks_pods",
    "reconcile.servers.volumes:releases_volumes": "compat:releases_volumes",
    "reconcile.sources": "reconcile.bootstrap.restore_sources",
    "reconcile.status": "reconcile.reporting.status",
    "reconcile.steps:awaited": "compat:awaited",
    "reconcile.steps:describe": "compat:describe",
    "reconcile.steps:is_change": "compat:is_change",
    "reconcile.upgrade": "reconcile.servers.upgrade",
    "reconcile.volumes": "reconcile.servers.volumes",
    "reconcile.volumes:VolumesVerdict": "reconcile.verdict:Verdict",
    "reconcile.windows": "reconcile.servers.maintenance_windows",
    "resources.pod:USER_ID": "resources.containers:USER_ID",
    "zone.ports": "zone.interface",
}
ALIASES = {f"onezone_operator.{old}": f"onezone_operator.{new}" for old, new in _MOVED.items()}
"""The current path for each former ``module``, ``module:name`` or ``module:Class.method``."""


def install(package: str = "onezone_operator") -> None:
    """Make the former names of the modules directly in ``package`` importable again.

    ``ALIASES`` maps former names to current ones. This imports the current modules, adds former
    module paths to ``sys.modules``, and sets former names on their modules or classes.
    """
    for former, current in ALIASES.items():
        module, _, name = former.partition(":")
        parent, _, last = module.rpartition(".")
        if parent != package:
            continue
        target = resolve_name(current if name else f"{current}:")
        if name:
            owner, _, attribute = name.rpartition(".")
            setattr(resolve_name(f"{module}:{owner}"), attribute, target)
        else:
            sys.modules[module] = target
            setattr(sys.modules[parent], last, target)


def code_of_image(error: str) -> str:
    """Return "CreationFailed" if an image's ERROR says so directly after its date, or else "".

    Zones below level 7 store no ONEZONE_ERROR_CODE.
    """
    is_creation = re.match(r"[\w :]{24} ?: Error creating image in datastore", error)
    return "CreationFailed" if is_creation else ""


def takes_address_type(function: _F) -> _F:
    """Decorate a function so that it accepts the former keyword ``address_type``.

    The value is set in a copy of the first argument, ``zone``, which now has that field.
    """

    @wraps(function)
    def call(zone: Any, *arguments: Any, address_type: str = "", **keywords: Any) -> Any:
        """Call the function, with ``address_type`` set in a copy of ``zone`` if it is given."""
        if address_type:
            zone = zone.model_copy(update={"address_type": address_type})
        return function(zone, *arguments, **keywords)

    present = inspect.signature(function)
    added = inspect.Parameter("address_type", inspect.Parameter.KEYWORD_ONLY, default="")
    vars(call)["__signature__"] = present.replace(parameters=[*present.parameters.values(), added])
    return cast("_F", call)


def takes_founding(function: _F) -> _F:
    """Decorate a function so that it accepts ``founding`` for the keyword ``forced_bootstrap``."""
    return _with_former_keyword(function, "founding", "forced_bootstrap")


def takes_doubt(function: _F) -> _F:
    """Decorate a function so that it accepts ``doubt`` for the keyword ``restart_watches``."""
    return _with_former_keyword(function, "doubt", "restart_watches")


def _with_former_keyword(function: _F, former: str, current: str) -> _F:
    """Wrap a function so that it also accepts its keyword ``current`` as ``former``."""

    @wraps(function)
    def call(*arguments: Any, **keywords: Any) -> Any:
        """Call the function, passing the former keyword under its current name."""
        renamed = {current: keywords.pop(former)} if former in keywords else {}
        return function(*arguments, **keywords, **renamed)

    vars(call)["former_keywords"] = {former: current}
    return cast("_F", call)


def pod_uses(spec: Any, namespace: str) -> Any:
    """Return the values in ``spec.pods`` and ``spec.scheduling`` that need allowlist entries."""
    fields = resolve_name("onezone_operator.reconcile.allowed_fields:")
    rules = (it for it in fields.ZONE_RULES if it.keys[1] in {"pods", "scheduling"})
    return fields.evaluate(rules, {"spec": spec}, namespace=namespace)


def awaited(step: Any) -> Any:
    """Return one word for what a reconciliation step waits for, or None if it does not wait."""
    return step.awaited


def describe(step: Any) -> Any:
    """Return the sentence that describes a reconciliation step."""
    return step.sentence


def notice_of_step(step: Any) -> Any:
    """Return ``step.notice``, the Kubernetes Event to record for a step, if any."""
    return step.notice


def is_change(step: Any) -> bool:
    """Return True for every reconciliation step except ``Rest``, which changes nothing."""
    return not isinstance(step, resolve_name("onezone_operator.reconcile.steps:Rest"))


def lacks_pods(zone: Any, diagnosis: Any, replicas: int) -> bool:
    """Return True if a StatefulSet with ``replicas`` pods has none for some voter."""
    membership = resolve_name("onezone_operator.reconcile.servers.membership:")
    if not diagnosis.members:
        return bool(replicas < membership.known_size(zone, diagnosis))
    return any(ordinal >= replicas for ordinal in membership.own_members(zone, diagnosis.voters))


def releases_volumes(zone: Any, observed: Any, diagnosis: Any) -> bool:  # noqa: ARG001
    """Return False: the StatefulSet no longer owns volumes that it would have to release."""
    return False
