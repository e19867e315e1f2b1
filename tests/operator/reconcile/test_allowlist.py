"""A OneZone may refer only to what the administrator's allowlist has."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest
from pydantic import BaseModel

from onezone_operator.config import Allowed
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone, OneZoneSpec
from onezone_operator.reconcile import plan
from onezone_operator.reconcile.allowlist import NOT_ALLOWED
from onezone_operator.reconcile.steps import Wait
from tests.operator.support.pods import AFFINITY, IDENTITY, PODS

IMAGE = "registry.example.org:5000/onezone/oned:0.1.0"
NOW = datetime(2026, 12, 1, tzinfo=UTC)
S3 = {
    "bucket": "backups",
    "endpoint": "https://s3.example.org",
    "credentialsSecretRef": {"name": "onezone-s3"},
}
MYSQL = {
    "mysql": {"host": "payments", "passwordSecretRef": {"name": "onezone-old"}},
    "oneKeySecretRef": {"name": "onezone-old"},
}
HOST = {"host": "www.example.org"}

NAMED = {
    "images": {"image": "example.org/other:1"},
    "secrets": {"tls": {"enabled": True, "secretRef": {"name": "payments-db-password"}}},
    "persistentVolumeClaims": {"backup": {"storage": {"volume": {"claimName": "payments"}}}},
    "configMaps": {"hooks": {"configMapRef": {"name": "scripts"}}},
    "buckets": {"backup": {"storage": {"s3": S3}}},
    "databases": {"bootstrap": {"import": MYSQL}},
    "oidcIssuers": {"oidc": {"issuer": "https://localhost/staff"}},
    "proxies": {"outbound": {"proxy": "http://proxy:3128"}},
    "issuers": {"tls": {"enabled": True, "issuerRef": {"kind": "ClusterIssuer", "name": "public"}}},
    "certificateNames": {
        "tls": {"enabled": True, "issuerRef": {"name": "own"}, "dnsNames": ["www.example.org"]}
    },
    "addresses": {"endpoint": {"type": "LoadBalancer", "metallb": {"address": "192.0.2.10"}}},
    "serviceAnnotations": {"endpoint": {"annotations": {"external-dns/hostname": "www"}}},
    "ingressHosts": {"console": {"ingress": HOST}},
    "ingressClasses": {"console": {"ingress": HOST | {"className": "public"}}},
    "ingressAnnotations": {"console": {"ingress": HOST | {"annotations": {"snippet": "x"}}}},
    "priorityClasses": {"scheduling": {"priorityClassName": "system-node-critical"}},
    "taints": {"scheduling": {"tolerations": [{"operator": "Exists"}]}},
    "nodeLabels": {"scheduling": {"affinity": AFFINITY}},
    "affinityNamespaces": {"scheduling": {"affinity": AFFINITY}},
    "loadBalancerClasses": {"endpoint": {"type": "LoadBalancer", "loadBalancerClass": "public"}},
    "hostAliases": {"pods": {"hostAliases": [{"ip": "192.0.2.7", "hostnames": ["kvm1"]}]}},
    "nameservers": {"pods": {"dnsConfig": {"nameservers": ["192.0.2.53"]}}},
    "searchDomains": {"pods": {"dnsConfig": {"searches": ["example.org"]}}},
    "labels": {"labels": {"team": "cloud"}},
    "podLabels": {"pods": PODS},
    "podAnnotations": {"pods": PODS},
    "serviceAccountAnnotations": {"pods": PODS},
    "environment": {"pods": PODS},
    "roles": {"backup": {"storage": {"s3": IDENTITY}}},
    "tokenServices": {"backup": {"storage": {"s3": IDENTITY}}},
    "tokenAudiences": {"backup": {"storage": {"s3": IDENTITY}}},
    "config": {"config": {"AUTH_MAD": {"EXECUTABLE": "other"}}},
}
"""A spec for each entry of ``allowed`` that needs it."""


def decide(spec: dict, allowed: Allowed):
    zone = OneZone.model_validate(
        {"metadata": {"name": "zone", "namespace": "team", "uid": "1"}, "spec": spec}
    ).completed(image=IMAGE, operator_namespace=None)
    return plan(zone, ObservedZone(allowed=allowed, default_image=IMAGE), NOW)


def is_refused(spec: dict, allowed: Allowed) -> bool:
    step = decide(spec, allowed)
    return isinstance(step, Wait) and step.reason == NOT_ALLOWED


def test_the_storage_of_an_archive_must_be_listed():
    for storage in ({"s3": S3}, {"volume": {"claimName": "payments"}}):
        assert is_refused({"archive": {"storage": storage}}, Allowed())
        assert not is_refused({"archive": {"storage": storage}}, Allowed.everything())


def test_there_is_a_case_for_each_entry():
    of_fixtures = {"hosts", "imageSources", "attributes", "adoptions", "administrators"}
    assert NAMED.keys() | of_fixtures == Allowed().model_dump(by_alias=True).keys()


@pytest.mark.parametrize("kind", NAMED)
def test_what_is_not_listed_changes_nothing_and_names_the_value(kind: str):
    everything_else = Allowed.everything().model_dump(by_alias=True) | {kind: ("onezone-*",)}
    step = decide(NAMED[kind], Allowed.model_validate(everything_else))
    assert isinstance(step, Wait)
    assert (step.reason, step.is_trouble) == (NOT_ALLOWED, True)
    assert f"allowed.{kind}" in step.message
    assert not is_refused(NAMED[kind], Allowed.everything())


@pytest.mark.parametrize("version", ["0.2.0", "0.1.0@sha256:" + "a" * 64])
def test_default_image_is_allowed_in_every_version(version: str):
    repository = IMAGE.rpartition(":")[0]
    assert not is_refused({"image": f"{repository}:{version}"}, Allowed())
    assert is_refused({"image": f"{repository}-evil:{version}"}, Allowed())


@pytest.mark.parametrize(
    ("location", "is_allowed"),
    [("s3://backups/a.bck", True), ("s3://other/a.bck", False), ("file:///backups/a.bck", True)],
)
def test_location_of_a_restore_names_its_own_bucket(location: str, *, is_allowed: bool):
    restore = {"location": location, "storage": {"s3": S3}}
    allowed = Allowed(buckets=("https://s3.example.org/backups",))
    assert is_refused({"bootstrap": {"restore": restore}}, allowed) is not is_allowed


def test_a_standby_reads_only_an_allowed_bucket():
    spec = {"standby": {"zoneName": "first", "storage": {"s3": S3}}}
    assert is_refused(spec, Allowed())
    assert not is_refused(spec, Allowed(buckets=("https://s3.example.org/backups",)))


@pytest.mark.parametrize(("listed", "is_allowed"), [("onezone-*", False), ("git-ssh", True)])
def test_the_name_of_a_zone_mounts_no_foreign_ssh_key(listed: str, *, is_allowed: bool):
    zone = OneZone.model_validate(
        {"metadata": {"name": "git", "namespace": "team", "uid": "1"}, "spec": {}}
    ).completed(image=IMAGE, operator_namespace=None)
    objects = {("Secret", "git-ssh"): {"metadata": {"name": "git-ssh"}}}
    allowed = Allowed(secrets=(listed,))
    step = plan(zone, ObservedZone(allowed=allowed, default_image=IMAGE, objects=objects), NOW)
    assert (isinstance(step, Wait) and step.reason == NOT_ALLOWED) is not is_allowed


@pytest.mark.parametrize(("name", "is_allowed"), [("onezone-token", True), ("payments", False)])
def test_the_secret_of_a_federations_token_must_be_listed(name: str, *, is_allowed: bool):
    spec = {"federation": {"tokenSecretRef": {"name": name}}}
    assert is_refused(spec, Allowed()) is not is_allowed


@pytest.mark.parametrize(("name", "is_allowed"), [("onezone-ldap", True), ("payments", False)])
def test_the_ldap_secret_must_be_listed(name: str, *, is_allowed: bool):
    assert is_refused({"ldap": {"secretRef": {"name": name}}}, Allowed()) is not is_allowed


@pytest.mark.parametrize(("name", "is_allowed"), [("onezone-x", True), ("payments", False)])
def test_what_companions_use_must_be_listed(name: str, *, is_allowed: bool):
    for spec in (
        {"fireEdge": {"image": name}},
        {"oneFlow": {"image": name}},
        {"serverAdminSecretRef": {"name": name}},
    ):
        assert is_refused(spec, Allowed(images=("onezone-*",))) is not is_allowed


def references(model: type[BaseModel], path: str = "spec") -> set[str]:
    """Paths of all fields of a model that name another object, a bucket or an image."""
    found = set()
    for name, field in model.model_fields.items():
        where = f"{path}.{field.alias or name}"
        inner = _models(field.annotation)
        if name.endswith(("_ref", "_class_name", "claim_name", "image", "secrets", "endpoint_url")):
            found.add(where)
        for each in inner:
            found |= references(each, where)
    return found


def _models(annotation: object) -> set[type[BaseModel]]:
    if isinstance(annotation, type) and issubclass(annotation, BaseModel):
        return {annotation}
    return {found for each in getattr(annotation, "__args__", ()) for found in _models(each)}


def test_no_field_that_names_something_is_forgotten():
    """A new reference needs a line in ``allowlist``, or here with the reason why not."""
    harmless = {
        # Cluster-wide, and meant for everybody.
        "spec.storage.storageClassName",
        # The operator reads a OneZoneBackup, whose own storage was allowed.
        "spec.bootstrap.restore.backupRef",
        # A field of the pod itself.
        "spec.pods.env.valueFrom.fieldRef",
    }
    checked = {
        "spec.image",
        "spec.imagePullSecrets",
        "spec.credentialsSecretRef",
        "spec.hooks.configMapRef",
        "spec.database.mysql.passwordSecretRef",
        "spec.database.mysql.caSecretRef",
        "spec.ldap.secretRef",
        "spec.oidc.secretRef",
        "spec.cloudMetrics.tokenSecretRef",
        "spec.fireEdge.image",
        "spec.oneFlow.image",
        "spec.serverAdminSecretRef",
        "spec.federation.tokenSecretRef",
        "spec.notifications.secretRef",
        "spec.outbound.caSecretRef",
        "spec.bootstrap.import.oneKeySecretRef",
        "spec.bootstrap.import.onedConfSecretRef",
        "spec.bootstrap.import.mysql.passwordSecretRef",
        "spec.bootstrap.import.mysql.caSecretRef",
        "spec.console.ingress.tlsSecretRef",
        "spec.tls.secretRef",
        "spec.tls.issuerRef",
        "spec.tls.publicSecretRef",
        "spec.sealing.secretRef",
        "spec.standby.recoveryKeySecretRef",
        "spec.bootstrap.restore.recoveryKeySecretRef",
        "spec.scheduling.priorityClassName",
        "spec.pods.env.valueFrom.secretKeyRef",
        "spec.pods.env.valueFrom.configMapKeyRef",
        "spec.pods.volumes.persistentVolumeClaim.claimName",
        *(
            f"{path}.{field}"
            for path in (
                "spec.archive.storage",
                "spec.backup.storage",
                "spec.bootstrap.restore.storage",
                "spec.bootstrap.import.storage",
                "spec.standby.storage",
            )
            for field in ("volume.claimName", "s3.credentialsSecretRef", "s3.caSecretRef")
        ),
    }
    assert references(OneZoneSpec) == checked | harmless


def test_running_zone_is_left_as_it_is():
    zone = OneZone.model_validate(
        {"metadata": {"name": "zone", "namespace": "team", "uid": "1"}, "spec": NAMED["images"]}
    )
    observed = replace(ObservedZone(), allowed=Allowed(), default_image=IMAGE)
    assert isinstance(plan(zone, observed, NOW), Wait)
