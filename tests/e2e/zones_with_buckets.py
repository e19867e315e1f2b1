"""Zones that back up to a bucket, and the places where its keys must not show."""

import copy
from collections.abc import Iterator
from typing import Any

import pytest

from tests.e2e import buckets, kube, onezones

SHOWN = (
    "onezones,onezonebackups,onezonetasks,statefulsets,jobs,pods,configmaps,services,events,"
    "controllerrevisions"
)
"""Kinds in which a key must not be."""


@pytest.fixture(scope="module")
def store(nodes: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[buckets.Store]:
    """A real S3 server that speaks https."""
    with buckets.running(tmp_path_factory.mktemp("s3")) as found:
        yield found


def zone_of(namespace: str, name: str, replicas: int, **spec: Any) -> onezones.Zone:
    manifest = copy.deepcopy(onezones.example("three-servers"))
    manifest["metadata"]["name"] = name
    manifest["spec"] |= spec
    return onezones.make(namespace, manifest, replicas)


def ask(namespace: str, name: str, **spec: Any) -> None:
    kube.apply(
        {
            "apiVersion": "onezone.dev/v1alpha1",
            "kind": "OneZoneBackup",
            "metadata": {"name": name},
            "spec": {"zoneRef": {"name": "first"}, **spec},
        },
        "-n",
        namespace,
    )


def everything_said(namespace: str) -> dict[str, str]:
    """All that somebody without a right to Secrets may read of this."""
    where = ("-n", namespace)
    found = {"objects": kube.kubectl(*where, "get", SHOWN, "-o", "yaml")}
    for pod in kube.kubectl(*where, "get", "pods", "-o", "name").split():
        found[pod] = kube.kubectl(*where, "logs", pod, "--all-containers", "--tail=-1")
    operator = ("-n", kube.OPERATOR_NAMESPACE, "logs", kube.OPERATOR_DEPLOYMENT)
    found["operator"] = kube.kubectl(*operator, "--tail=-1")
    return found


def assert_in_none(said: dict[str, str], secrets: list[str]) -> None:
    for place, text in said.items():
        assert text, f"{place} says nothing at all"
        assert not any(secret in text for secret in secrets), f"a key is in {place}"
