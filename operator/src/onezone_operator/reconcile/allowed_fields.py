"""Declares which fields of a resource need an entry in the administrator's allowlist.

The allowlist is the Helm chart's value ``allowed``, with one list for each kind of reference, such
as ``secrets``. A ``Rule`` has a dotted *field path*, the list that must allow it, and the form: the
function that turns the field's value into entries.

The operator evaluates these rules. ``make generate`` writes them to the chart's files/allowed.yaml,
where the guard of ``helm upgrade`` evaluates them too. A new form also needs a branch in the
chart's templates/_allowance.tpl.
"""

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
        """All keys that lead from the resource's root to the value: ``path``, then ``below``."""
        return (*self.path.split("."), *self.below)


class Found(NamedTuple):
    """The argument of a function in ``FORMS``: a field's value and its context."""

    value: Any
    other: Any
    namespace: str
    default_image: str


def _repository(image: str) -> str:
    """An image without tag and digest; the registry may have a port."""
    folder, slash, last = image.partition("@")[0].rpartition("/")
    return folder + slash + last.partition(":")[0]


def _bucket(endpoint: str | None, name: str) -> str:
    """Return a bucket's allowlist entry, "endpoint/name". The default endpoint is Amazon's."""
    return f"{(endpoint or AMAZON).rstrip('/')}/{name}"


def _address(host: str, port: int) -> str:
    """Return "host:port", with brackets around an IPv6 address."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


FORMS: Mapping[str, Callable[[Found], Iterable[str]]] = {
    "text": lambda field: [field.value],
    "textIfOther": lambda field: [] if field.other is None else [field.value],
    "commaList": lambda field: filter(None, map(str.strip, field.value.split(","))),
    "keys": lambda field: list(field.value),
    "pairs": lambda field: [f"{key}={value}" for key, value in field.value.items()],
    "hostAlias": lambda field: [f"{name}={field.value['ip']}" for name in field.value["hostnames"]],
    "otherImage": lambda field: (
        [] if _repository(field.value) == _repository(field.default_image) else [field.value]
    ),
    "otherNamespace": lambda field: [] if field.value == field.namespace else [field.value],
    # A role is allowed for one namespace, since the operator may serve several teams.
    "inNamespace": lambda field: [f"{field.namespace}/{field.value}"],
    "issuer": lambda field: [f"{field.value['kind']}/{field.value['name']}"],
    "address": lambda field: [_address(field.value["host"], field.value["port"])],
    "toleration": lambda field: [field.value.get("key") or "*"],
    "bucket": lambda field: [_bucket(field.other, field.value)],
    # An S3 URL has its own bucket, which may differ from the storage's.
    "location": lambda field: (
        [_bucket(field.other, field.value.split("/")[2])] if field.value.startswith("s3://") else []
    ),
    "tokenService": lambda field: [
        (field.value.get("stsEndpoint") or field.other or AMAZON_STS).rstrip("/")
    ],
}
"""The functions that turn a field's value into the allowlist entries it needs, by name."""


def _secret(path: str) -> Rule:
    """Return the rule that ``allowed.secrets`` must list the Secret referenced at ``path``."""
    return Rule(path, "secrets", ("name",))


def storage_rules(path: str) -> tuple[Rule, ...]:
    """Return the rules for the backup storage at ``path``: its PVC, bucket, Secrets and
    identity.
    """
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
    """Return the rule that ``allowed.buckets`` must list the bucket of an S3 backup URL.

    ``path`` is the parent of the fields ``location`` (the URL) and ``storage`` (with the endpoint).
    """
    return Rule(f"{path}.location", "buckets", form="location", other=f"{path}.storage.s3.endpoint")


def _annotation_rules(path: str, kind: str) -> Iterator[Rule]:
    """Yield the rules for a map of annotations: each pair, and any AWS role or audience in it."""
    yield Rule(path, kind, form="pairs")
    # With these, webhooks do what a storage's webIdentity does.
    yield Rule(path, "roles", ("eks.amazonaws.com/role-arn",), "inNamespace")
    yield Rule(path, "roles", ("iam.amazonaws.com/role",), "inNamespace")
    yield Rule(path, "token_audiences", ("eks.amazonaws.com/audience",))


def _affinity_rules(path: str) -> Iterator[Rule]:
    """Yield the rules for the node labels and other namespaces that an affinity refers to."""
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
    _secret("spec.notifications.secretRef"),
    Rule("spec.outbound.proxy", "proxies"),
    _secret("spec.outbound.caSecretRef"),
    _secret("spec.tls.secretRef"),
    _secret("spec.tls.publicSecretRef"),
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
    """Yield (field path, entry, list name) for each allowlist entry that ``resource`` needs.

    ``resource`` may consist of pydantic models and dicts.
    """
    for rule in rules:
        for value in _find(resource, rule.keys):
            others = _find(resource, rule.other.split(".")) if rule.other else []
            plain = value.model_dump(by_alias=True) if isinstance(value, BaseModel) else value
            field = Found(plain, next(iter(others), None), namespace, default_image)
            yield from ((rule.path, name, rule.kind) for name in FORMS[rule.form](field))


def _find(root: Any, keys: Iterable[str]) -> list[Any]:
    """Return all values at a path of JSON keys in models or dicts, flattening lists on the way."""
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
    """Return a model's Python attribute names, by their keys in JSON."""
    return {field.alias or name: name for name, field in model.model_fields.items()}
