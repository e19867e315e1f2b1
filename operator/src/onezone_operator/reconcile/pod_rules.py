"""Validates spec.labels, spec.pods and spec.scheduling by rules that no allowlist can lift.

These fields must not bypass another entry of the allowlist, or change what the operator sets.
Kubernetes checks some fields only when it creates a pod, which is after the rollout has deleted the
old one, so they are checked here too.
"""

import ipaddress
import re
from collections.abc import Iterable, Iterator, Mapping
from fnmatch import fnmatchcase
from itertools import chain, combinations
from pathlib import PurePosixPath

from onezone_operator import naming
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.pods import Pods
from onezone_operator.models.scheduling import Scheduling
from onezone_operator.reconcile.allowed_fields import POD_OBJECT_RULES, evaluate

_OURS = (f"{naming.GROUP}/*", f"*.{naming.GROUP}/*")
_RESERVED_LABELS = {
    "the operator selects pods by it": (*_OURS, *naming.object_labels("")),
    "Kubernetes sets it": (
        *("apps.kubernetes.io/*", "batch.kubernetes.io/*", "statefulset.kubernetes.io/*"),
        *(naming.REVISION_LABEL, "pod-template-hash", "controller-uid", "job-name"),
    ),
}
_ROUTING_LABELS = {
    "it would change how Services are routed": (
        naming.SERVICE_NAME_LABEL,
        "endpointslice.kubernetes.io/*",
        "service.kubernetes.io/*",
    ),
}
_RESERVED_ANNOTATIONS = {
    "it belongs to the operator": _OURS,
    "it could weaken the pod's confinement": (
        "*apparmor.security.beta.kubernetes.io/*",
        "*seccomp.security.alpha.kubernetes.io/*",
    ),
}
_RESERVED_VARIABLES = {
    "use spec.outbound": ("*_PROXY", "SSL_CERT_*", "NODE_EXTRA_CA_CERTS", "NODE_TLS_*"),
    "use the fields of the S3 storage": ("AWS_*",),
    "the operator or the image sets it": (
        *("ONE_*", "ONED_*", "KUBERNETES_*", "MYSQL_*", "NOTIFY_SOCKET", "WATCHDOG_*"),
        *("HOME", "LOGNAME", "TMPDIR"),
    ),
    "it could load code, redirect connections or reveal keys": (
        *("PATH", "LD_*", "GCONV_PATH", "GLIBC_*", "LOCPATH", "NLSPATH", "OPENSSL_*", "SQLITE_*"),
        *("PYTHON*", "_PYTHON*", "NODE_OPTIONS", "NODE_PATH", "RUBY*", "GEM_*", "BUNDLE_*"),
        *("PERL*", "ENV", "BASH*", "SHELLOPTS", "IFS", "PS4"),
        *("HOSTALIASES", "LOCALDOMAIN", "RES_OPTIONS", "SSLKEYLOGFILE"),
    ),
}
"""By the reason of the refusal. Names are compared in upper case."""

_SUFFIX = "[bcdfghjklmnpqrstvwxz2456789]" * 5
"""The random end of a name that Kubernetes generates."""

_NAME = "[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?"
_DNS_LABEL = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_KEY = re.compile(rf"((?=[^/]{{1,253}}/){_DNS_LABEL}(\.{_DNS_LABEL})*/)?{_NAME}")
_VALUE = re.compile(f"({_NAME})?")
_NAME_RULE = "up to 63 letters, digits, -, _ and ., with a letter or digit at both ends"


def find_forbidden(zone: OneZone) -> str | None:
    """Return an error message for the first invalid or reserved value, or None if there is none."""
    pods = zone.spec.pods
    return next(
        chain(
            _bad_labels("spec.labels", zone.spec.labels),
            _reserved("spec.labels", zone.spec.labels, _ROUTING_LABELS),
            _bad_metadata(pods),
            _bad_addresses(pods),
            _reserved(
                "spec.pods.env",
                (variable.name.upper() for variable in pods.env),
                _RESERVED_VARIABLES,
            ),
            _private_objects(zone),
            _overlapping_mounts(pods),
            _bad_scheduling(zone.spec.scheduling),
        ),
        None,
    )


def _annotations(pods: Pods) -> Iterator[tuple[str, dict[str, str]]]:
    """Yield (field path, annotations) for the pods and for their ServiceAccount."""
    yield "spec.pods.annotations", pods.annotations
    yield "spec.pods.serviceAccountAnnotations", pods.service_account_annotations


def _placement_keys(scheduling: Scheduling) -> Iterator[tuple[str, str]]:
    """Yield (field path, node label) for each label in the affinity and spread constraints."""
    if (affinity := scheduling.affinity) is not None:
        nodes = affinity.node_affinity.keys if affinity.node_affinity else []
        for key in (*nodes, *(term.topology_key for term in affinity.pod_terms)):
            yield "spec.scheduling.affinity", key
    for constraint in scheduling.topology_spread_constraints:
        yield "spec.scheduling.topologySpreadConstraints", constraint.topology_key


def _reserved(
    path: str, names: Iterable[str], table: Mapping[str, tuple[str, ...]]
) -> Iterator[str]:
    """Yield an error for each name that matches ``table``, which maps reasons to glob patterns."""
    for name in names:
        for reason, patterns in table.items():
            if any(fnmatchcase(name, pattern) for pattern in patterns):
                yield f"{path}: {name} cannot be used, whatever the chart allows: {reason}"


def _bad_keys(path: str, keys: Iterable[str]) -> Iterator[str]:
    """Yield an error message for each key that is not a valid label or annotation key."""
    for key in keys:
        if not _KEY.fullmatch(key):
            yield f"{path}: {key!r} is not a valid key: after any prefix and /, use {_NAME_RULE}"


def _bad_labels(path: str, labels: Mapping[str, str]) -> Iterator[str]:
    """Yield an error message for each invalid or reserved label key, and each invalid value."""
    yield from _bad_keys(path, labels)
    yield from _reserved(path, labels, _RESERVED_LABELS)
    for key, value in labels.items():
        if not _VALUE.fullmatch(value):
            yield f"{path}: the value of {key} is not valid: use {_NAME_RULE}"


def _bad_addresses(pods: Pods) -> Iterator[str]:
    """Yield an error message for each host alias or name server with an invalid IP address."""
    fields = {
        "hostAliases": [alias.ip for alias in pods.host_aliases],
        "dnsConfig.nameservers": pods.dns_config.nameservers if pods.dns_config else [],
    }
    for field, addresses in fields.items():
        for address in addresses:
            try:
                ipaddress.ip_address(address)
            except ValueError:
                yield f"spec.pods.{field}: {address} is not an IP address"


def _bad_metadata(pods: Pods) -> Iterator[str]:
    """Yield an error message for each invalid or reserved label or annotation in spec.pods."""
    yield from _bad_labels("spec.pods.labels", pods.labels)
    for path, entries in _annotations(pods):
        yield from _bad_keys(path, entries)
        yield from _reserved(path, entries, _RESERVED_ANNOTATIONS)


def _private_objects(zone: OneZone) -> Iterator[str]:
    """Yield an error if spec.pods uses the CA's Secret, a token's Secret or a server's PVC.

    The allowlist is not enough: its default, onezone-*, matches the operator's own ServiceAccount
    token on a cluster that stores tokens in Secrets.
    """
    tables: dict[str, dict[str, tuple[str, ...]]] = {
        "secrets": {
            "the CA's key stays with the operator": (naming.authority_secret_name(zone.name),),
            "it is named like a ServiceAccount's token": (
                f"*-token-{_SUFFIX}",
                f"*-dockercfg-{_SUFFIX}",
            ),
        },
        "persistent_volume_claims": {
            "it holds a server's database": (f"{naming.DATA_VOLUME}-{zone.name}-[0-9]",)
        },
    }
    for path, name, kind in evaluate(POD_OBJECT_RULES, zone):
        yield from _reserved(path, [name], tables.get(kind, {}))


def _overlapping_mounts(pods: Pods) -> Iterator[str]:
    """Yield an error message for each pair of volumes with equal or nested mount paths."""
    for one, other in combinations(pods.volumes, 2):
        outer, inner = sorted(PurePosixPath(volume.mount_path) for volume in (one, other))
        if inner.is_relative_to(outer):
            yield f"spec.pods.volumes: the mountPaths of {one.name} and {other.name} overlap"


def _bad_scheduling(scheduling: Scheduling) -> Iterator[str]:
    """Yield an error message for each invalid label key and each duplicate spread constraint."""
    for path, key in _placement_keys(scheduling):
        yield from _bad_keys(path, [key])
    terms = scheduling.affinity.pod_terms if scheduling.affinity else []
    selectors = [term.label_selector for term in terms]
    selectors += filter(
        None, (constraint.label_selector for constraint in scheduling.topology_spread_constraints)
    )
    for selector in selectors:
        keys = (
            *selector.match_labels,
            *(requirement.key for requirement in selector.match_expressions),
        )
        yield from _bad_keys("spec.scheduling, in a labelSelector", keys)
    for one, other in combinations(scheduling.constraints, 2):
        if (one.topology_key, one.when_unsatisfiable) == (
            other.topology_key,
            other.when_unsatisfiable,
        ):
            yield (
                f"spec.scheduling.topologySpreadConstraints: {one.topology_key} is constrained"
                f" twice with {one.when_unsatisfiable}. spec.scheduling.spread counts too, unless"
                " it is Off"
            )
