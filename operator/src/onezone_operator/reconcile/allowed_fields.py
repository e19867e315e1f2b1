"""Declares which fields of a resource need an entry in which list of the chart's ``allowed``.

The operator evaluates these rules. ``make generate`` writes them to the chart's files/allowed.yaml,
where the guard of ``helm upgrade`` evaluates them too. A new form also needs a branch in the
chart's templates/_allowance.tpl.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cache, cached_property
from typing import Any, NamedTuple

from pydantic import BaseModel

AMAZON = "https://s3.amazonaws.com"
"""The endpoint of a bucket that specifies none."""

AMAZON_STS = "https://sts.amazonaws.com"
"""Stands for Amazon's token service in any region."""


@dataclass(frozen=True)
class Rule:
    """A field that names something outside the zone.

    Attributes:
        path: the field, as messages show it. A list on the way stands for each of its items.
        kind: the field of ``Allowed`` that must list it.
        below: the keys from there to the value.
        form: the key of ``FORMS`` that turns the value into entries.
        other: the path of a second value, for forms that need one.
    """

    path: str
    kind: str
    below: tuple[str, ...] = ()
    form: str = "text"
    other: str = ""

    @cached_property
    def keys(self) -> tuple[str, ...]:
        return (*self.path.split("."), *self.below)


class Found(NamedTuple):
    """What a form gets."""

    value: Any
    other: Any
    namespace: str
    default_image: str


def _repository(image: str) -> str:
    """An image without tag and digest; the registry may have a port."""
    folder, slash, last = image.partition("@")[0].rpartition("/")
    return folder + slash + last.partition(":")[0]


def _bucket(endpoint: str | None, name: str) -> str:
    return f"{(endpoint or AMAZON).rstrip('/')}/{name}"


def _address(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


FORMS: Mapping[str, Callable[[Found], Iterable[str]]] = {
    "text": lambda it: [it.value],
    "textIfOther": lambda it: [] if it.other is None else [it.value],
    "commaList": lambda it: filter(None, map(str.strip, it.value.split(","))),
    "keys": lambda it: list(it.value),
    "pairs": lambda it: [f"{key}={value}" for key, value in it.value.items()],
    "hostAlias": lambda it: [f"{name}={it.value['ip']}" for name in it.value["hostnames"]],
    "otherImage": lambda it: (
        [] if _repository(it.value) == _repository(it.default_image) else [it.value]
    ),
    "otherNamespace": lambda it: [] if it.value == it.namespace else [it.value],
    # A role is allowed for one namespace, since the operator may serve several teams.
    "inNamespace": lambda it: [f"{it.namespace}/{it.value}"],
    "issuer": lambda it: [f"{it.value['kind']}/{it.value['name']}"],
    "address": lambda it: [_address(it.value["host"], it.value["port"])],
    "toleration": lambda it: [it.value.get("key") or "*"],
    "bucket": lambda it: [_bucket(it.other, it.value)],
    # An S3 URL has its own bucket, which may differ from the storage's.
    "location": lambda it: (
        [_bucket(it.other, it.value.split("/")[2])] if it.value.startswith("s3://") else []
    ),
    "tokenService": lambda it: [
        (it.value.get("stsEndpoint") or it.other or AMAZON_STS).rstrip("/")
    ],
}


def _secret(path: str) -> Rule:
    return Rule(path, "secrets", ("name",))


def storage_rules(path: str) -> tuple[Rule, ...]:
    """The rules for a ``BackupStorage``."""
    s3 = f"{path}.s3"
    identity = f"{path}.s3.webIdentity"
    return (
        Rule(f"{path}.volume.claimName", "persistent_volume_claims"),
        Rule(s3, "buckets", ("bucket",), "bucket", f"{s3}.endpoint"),
        _secret(f"{s3}.credentialsSecretRef"),
        Rule(identity, "token_services", form="tokenService", other=f"{s3}.endpoint"),
        Rule(f"{identity}.roleArn", "roles", form="inNamespace"),
        Rule(f"{identity}.audience", "token_audiences", (), "textIfOther", f"{identity}.roleArn"),
        _secret(f"{s3}.caSecretRef"),
    )


def location_rule(path: str) -> Rule:
    """The rule for the fields ``location`` and ``storage`` of a backup."""
    return Rule(f"{path}.location", "buckets", form="location", other=f"{path}.storage.s3.endpoint")


def _annotation_rules(path: str, kind: str) -> Iterator[Rule]:
    yield Rule(path, kind, form="pairs")
    # With these, webhooks do what a storage's webIdentity does.
    yield Rule(path, "roles", ("eks.amazonaws.com/role-arn",), "inNamespace")
    yield Rule(path, "roles", ("iam.amazonaws.com/role",), "inNamespace")
    yield Rule(path, "token_audiences", ("eks.amazonaws.com/audience",))


def _affinity_rules(path: str) -> Iterator[Rule]:
    required = "requiredDuringSchedulingIgnoredDuringExecution"
    preferred = "preferredDuringSchedulingIgnoredDuringExecution"
    for term in ((required, "nodeSelectorTerms"), (preferred, "preference")):
        yield Rule(path, "node_labels", ("nodeAffinity", *term, "matchExpressions", "key"))
    for kind in ("podAffinity", "podAntiAffinity"):
        for keys in ((kind, required), (kind, preferred, "podAffinityTerm")):
            yield Rule(path, "node_labels", (*keys, "topologyKey"))
            yield Rule(path, "affinity_namespaces", (*keys, "namespaces"), "otherNamespace")


POD_OBJECT_RULES = (
    Rule("spec.pods.env", "secrets", ("valueFrom", "secretKeyRef", "name")),
    Rule("spec.pods.env", "config_maps", ("valueFrom", "configMapKeyRef", "name")),
    Rule("spec.pods.volumes", "secrets", ("secret", "secretName")),
    Rule("spec.pods.volumes", "config_maps", ("configMap", "name")),
    Rule("spec.pods.volumes", "persistent_volume_claims", ("persistentVolumeClaim", "claimName")),
)

ZONE_RULES = (
    Rule("spec.image", "images", form="otherImage"),
    _secret("spec.imagePullSecrets"),
    _secret("spec.credentialsSecretRef"),
    Rule("spec.database.mysql", "databases", form="address"),
    _secret("spec.database.mysql.passwordSecretRef"),
    _secret("spec.database.mysql.caSecretRef"),
    _secret("spec.ldap.secretRef"),
    Rule("spec.hooks.configMapRef", "config_maps", ("name",)),
    Rule("spec.fireEdge.image", "images"),
    Rule("spec.oneFlow.image", "images"),
    _secret("spec.serverAdminSecretRef"),
    _secret("spec.federation.tokenSecretRef"),
    Rule("spec.oidc.issuer", "oidc_issuers"),
    _secret("spec.oidc.secretRef"),
    _secret("spec.cloudMetrics.tokenSecretRef"),
    Rule("spec.outbound.proxy", "proxies"),
    _secret("spec.outbound.caSecretRef"),
    _secret("spec.tls.secretRef"),
    Rule("spec.tls.issuerRef", "issuers", form="issuer"),
    Rule("spec.tls.dnsNames", "certificate_names", (), "textIfOther", "spec.tls.issuerRef"),
    Rule("spec.tls.ipAddresses", "certificate_names", (), "textIfOther", "spec.tls.issuerRef"),
    Rule("spec.endpoint.loadBalancerIP", "addresses"),
    Rule("spec.endpoint.metallb.address", "addresses", form="commaList"),
    Rule("spec.endpoint.metallb.pool", "addresses"),
    Rule("spec.endpoint.loadBalancerClass", "load_balancer_classes"),
    Rule("spec.endpoint.annotations", "service_annotations", form="pairs"),
    Rule("spec.console.ingress.host", "ingress_hosts"),
    Rule("spec.console.ingress.className", "ingress_classes"),
    _secret("spec.console.ingress.tlsSecretRef"),
    Rule("spec.console.ingress.annotations", "ingress_annotations", form="pairs"),
    Rule("spec.labels", "labels", form="pairs"),
    Rule("spec.pods.hostAliases", "host_aliases", form="hostAlias"),
    Rule("spec.pods.dnsConfig.nameservers", "nameservers"),
    Rule("spec.pods.dnsConfig.searches", "search_domains"),
    Rule("spec.pods.labels", "pod_labels", form="pairs"),
    *_annotation_rules("spec.pods.annotations", "pod_annotations"),
    *_annotation_rules("spec.pods.serviceAccountAnnotations", "service_account_annotations"),
    Rule("spec.pods.env", "environment", ("name",)),
    *POD_OBJECT_RULES,
    Rule("spec.scheduling.nodeSelector", "node_labels", form="keys"),
    *_affinity_rules("spec.scheduling.affinity"),
    Rule("spec.scheduling.topologySpreadConstraints", "node_labels", ("topologyKey",)),
    Rule("spec.scheduling.priorityClassName", "priority_classes"),
    Rule("spec.scheduling.tolerations", "taints", form="toleration"),
    *storage_rules("spec.backup.storage"),
    _secret("spec.sealing.secretRef"),
    _secret("spec.standby.recoveryKeySecretRef"),
    _secret("spec.bootstrap.restore.recoveryKeySecretRef"),
    *storage_rules("spec.archive.storage"),
    *storage_rules("spec.standby.storage"),
    _secret("spec.bootstrap.import.oneKeySecretRef"),
    _secret("spec.bootstrap.import.onedConfSecretRef"),
    _secret("spec.bootstrap.import.mysql.passwordSecretRef"),
    _secret("spec.bootstrap.import.mysql.caSecretRef"),
    *storage_rules("spec.bootstrap.import.storage"),
    Rule("spec.bootstrap.import.mysql", "databases", form="address"),
    *storage_rules("spec.bootstrap.restore.storage"),
    location_rule("spec.bootstrap.restore"),
)


def evaluate(
    rules: Iterable[Rule], resource: Any, *, namespace: str = "", default_image: str = ""
) -> Iterator[tuple[str, str, str]]:
    """Yield path, entry and list of all that a resource needs. It consists of models or maps."""
    for rule in rules:
        for value in _find(resource, rule.keys):
            others = _find(resource, rule.other.split(".")) if rule.other else []
            plain = value.model_dump(by_alias=True) if isinstance(value, BaseModel) else value
            found = Found(plain, next(iter(others), None), namespace, default_image)
            yield from ((rule.path, name, rule.kind) for name in FORMS[rule.form](found))


def _find(root: Any, keys: Iterable[str]) -> list[Any]:
    """Return the values at a path."""
    nodes = [root]
    for key in keys:
        parents = nodes
        nodes = []
        for parent in parents:
            model: type = type(parent)
            child = parent.get(key) if model is dict else getattr(parent, _names(model)[key])
            if child is not None:
                nodes += child if isinstance(child, list) else [child]
        if not nodes:
            break
    return nodes


@cache
def _names(model: type[BaseModel]) -> dict[str, str]:
    """The attribute for each key in JSON."""
    return {field.alias or name: name for name, field in model.model_fields.items()}
