"""Fixtures that need no real host, for tests and the benchmark."""

from typing import Any

from lab.operatorlab.lab import Lab
from lab.processes import wait_until
from onezone_operator import naming
from onezone_operator.kube.interface import KINDS

DELETION_SECONDS = 150
"""An object waits for a successor only once its users are gone. Those waits add up to 70 s."""


def build_specs(name: str) -> dict[str, dict[str, Any]]:
    """One spec of each kind for fixtures of one name, each before what it refers to."""
    owned = {"owner": name, "group": name, "permissions": "640"}
    member = {"clusters": [name, "default"], **owned}
    devices = {"DISK": [{"IMAGE": name}], "NIC": {"NETWORK": name}}
    quotas = {"vms": 5, "cpu": 2.5, "networks": [{"name": name, "leases": 3}]}
    return {
        "OneTemplate": {"attributes": {"CPU": 0.5, "MEMORY": 64, **devices}, **owned},
        "OneImage": {"datastore": name, "sizeMB": 8, **owned},
        "OneVDC": {"groups": [name], "clusters": [name], "networks": [name]},
        "OneSecurityGroup": {"rules": [{"direction": "Outbound", "protocol": "All"}], **owned},
        "OneNetwork": {
            "attributes": {"VN_MAD": "dummy", "BRIDGE": name[:15]},
            "addressRanges": [{"ip": "192.0.2.10", "size": 10}],
            **member,
        },
        "OneDatastore": {"attributes": {"DS_MAD": "dummy", "TM_MAD": "dummy"}, **member},
        "OneHost": {"cluster": name, "driver": "dummy", "attributes": {"RACK": 1}},
        "OneCluster": {"attributes": {"RESERVED_CPU": "10%"}},
        "OneUser": {"group": name, "passwordSecretRef": {"name": f"onezone-{name}"}},
        "OneGroup": {"quotas": quotas, "mayCreate": ["VM"]},
    }


def declare(lab: Lab, namespace: str, name: str, **common: Any) -> None:
    """Apply those fixtures, and the user's Secret."""
    for kind, spec in build_specs(name).items():
        lab.declare_fixture(namespace, kind, name, **spec, **common)
    secret = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": f"onezone-{name}"},
        "stringData": {"password": f"secret-of-{name}"},
    }
    lab.api.apply(KINDS["Secret"].path(namespace, f"onezone-{name}"), secret)


def list_all(lab: Lab, namespace: str) -> list[Any]:
    paths = (KINDS[kind].path(namespace) for kind in naming.FIXTURE_PLURALS)
    return [each for path in paths for each in lab.api.request("GET", path)["items"]]


def unready(lab: Lab, namespace: str) -> list[Any]:
    """The fixtures whose present spec is not in force."""
    return [
        each
        for each in list_all(lab, namespace)
        if not any(
            (it["type"], it["status"], it["observedGeneration"])
            == ("Reconciled", "True", each["metadata"]["generation"])
            for it in each["status"].get("conditions", ())
        )
    ]


def delete_all(lab: Lab, namespace: str) -> None:
    for kind in naming.FIXTURE_PLURALS:
        lab.api.request("DELETE", KINDS[kind].path(namespace))


def wait_until_gone(lab: Lab, namespace: str) -> None:
    wait_until(lambda: not list_all(lab, namespace), "gone: the fixtures", DELETION_SECONDS)
