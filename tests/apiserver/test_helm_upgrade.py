"""``helm upgrade`` fails, naming the value to set, if a resource would no longer be managed."""

import json
import re
import shutil
import subprocess
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from functools import partial
from typing import Any

import pytest

from lab.goprograms import HELM
from lab.operatorlab.lab import ZONES, Lab
from onezone_operator.config import Allowed, Settings
from onezone_operator.fixtures import attributes, privileges
from onezone_operator.fixtures.cloud import Cloud
from onezone_operator.fixtures.kinds import KINDS
from onezone_operator.fixtures.subject import Subject
from onezone_operator.kube.interface import KINDS as PATHS
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile import allowlist
from onezone_operator.reconcile.allowed_fields import FORMS, ZONE_RULES, evaluate
from tests.apiserver.rendering import CHART, RENDER_SECONDS
from tests.operator.support.pods import AFFINITY, IDENTITY, PODS, SPREAD

HOME, TEAM = "upgrade-home", "upgrade-team"
RELEASE = "upgraded-onezone-operator"
DEPLOYMENT = f"/apis/apps/v1/namespaces/{HOME}/deployments/{RELEASE}"
IMAGE = Settings().oned_image
STORE = {
    "bucket": "old",
    "endpoint": "https://[2001:db8::1]:9000/",
    "credentialsSecretRef": {"name": "s3"},
    "caSecretRef": {"name": "s3-ca"},
}
SPECS: dict[str, dict[str, Any]] = {
    "plain": {"image": f"{IMAGE}.1", "credentialsSecretRef": {"name": "onezone-auth"}},
    "first": {
        "image": "example.org:5000/other:1",
        "imagePullSecrets": [{"name": "pull"}],
        "credentialsSecretRef": {"name": "auth"},
        "tls": {
            "enabled": True,
            "issuerRef": {"name": "own"},
            "dnsNames": ["www.example.org"],
            "ipAddresses": ["192.0.2.1"],
        },
        "endpoint": {
            "type": "LoadBalancer",
            "metallb": {"address": "192.0.2.1, 2001:db8::2", "pool": "public"},
            "annotations": {"example.org/name": "a: [b"},
        },
        "scheduling": {"priorityClassName": "high", "tolerations": [{"key": "dedicated"}]},
        "pods": PODS,
        "archive": {"storage": {"s3": {"bucket": "log", "webIdentity": {}}}},
        "fireEdge": {"image": "example.org/fireedge:1"},
        "oneFlow": {"image": "example.org/oneflow:1"},
        "serverAdminSecretRef": {"name": "serveradmin"},
        "hooks": {"configMapRef": {"name": "scripts"}},
        "backup": {"storage": {"volume": {"claimName": "backups"}}},
        "bootstrap": {"restore": {"location": "s3://other/a.bck", "storage": {"s3": STORE}}},
    },
    "second": {
        "tls": {"enabled": True, "secretRef": {"name": "tls"}},
        "endpoint": {
            "type": "LoadBalancer",
            "loadBalancerIP": "192.0.2.2",
            "loadBalancerClass": "lb",
        },
        "labels": {"team": "cloud"},
        "pods": {
            "hostAliases": [{"ip": "2001:db8::7", "hostnames": ["kvm1", "kvm1.example.org"]}],
            "dnsConfig": {"nameservers": ["192.0.2.53"], "searches": ["example.org"]},
        },
        "scheduling": {
            "tolerations": [{"operator": "Exists"}],
            "nodeSelector": {"example.org/pool": "a"},
            "affinity": AFFINITY,
            "topologySpreadConstraints": SPREAD,
        },
        "archive": {"storage": {"s3": IDENTITY}},
        "backup": {"storage": {"s3": {"bucket": "new", "credentialsSecretRef": {"name": "aws"}}}},
        "oidc": {"issuer": "https://login.example.org", "secretRef": {"name": "sso"}},
        "cloudMetrics": {"tokenSecretRef": {"name": "scrapes"}},
        "outbound": {"proxy": "http://[2001:db8::4]:3128", "caSecretRef": {"name": "web-ca"}},
        "console": {
            "ingress": {
                "host": "cloud.example.org",
                "className": "public",
                "tlsSecretRef": {"name": "console-tls"},
                "annotations": {"example.org/limit": "10"},
            }
        },
        "bootstrap": {
            "import": {
                "mysql": {"host": "2001:db8::3", "passwordSecretRef": {"name": "db"}},
                "oneKeySecretRef": {"name": "old-key"},
                "onedConfSecretRef": {"name": "old-conf"},
            }
        },
    },
}
FIXTURES: dict[str, dict[str, Any]] = {
    "OneHost": {
        "name": "kvm1.example.org",
        "attributes": {"fence_ip": "192.0.2.9", "RAW": {"type": "kvm"}, "RACK": 4},
    },
    "OneDatastore": {
        "attributes": {
            "BRIDGE_LIST": "a, b",
            "DS_MAD": "fs",
            "TM_MAD": "shared",
            "SAFE_DIRS": "/srv/a/../b:/srv/c/ nfs://d",
            "RESTRICTED_DIRS": [],
            "LIMIT": 20_000_000,
            "NO_DECOMPRESS": True,
        }
    },
    "OneNetwork": {
        "attributes": {"BRIDGE": "br0", "FILTER_IP_SPOOFING": True, "FILTER_MAC_SPOOFING": False},
        "addressRanges": [{"ip": "192.0.2.1", "size": 4, "attributes": {"VLAN_ID": 7}}],
    },
    "OneImage": {"datastore": "d", "source": "https://me:secret@example.org/a.qcow2?token=b"},
    "OneTemplate": {
        "attributes": {
            "DISK": [{"IMAGE": "a"}, {"SOURCE": "/dev/sda"}],
            "USER_INPUTS": {"AS_UID": "O|text"},
            "CONTEXT": {"FILES": {"secretKeyRef": {"name": "files", "key": "a"}}},
        }
    },
    "OneUser": {"passwordSecretRef": {"name": "ada"}, "secondaryGroups": ["users", "oneadmin"]},
}
EVERYTHING = Allowed.everything().model_dump(by_alias=True)

Upgrade = Callable[..., str]


@pytest.fixture(scope="module")
def upgrade(lab: Lab) -> Iterator[Upgrade]:
    """Installs the chart. The function upgrades it from an operator with the given variables, and
    returns Helm's error.
    """
    for namespace in (HOME, TEAM):
        lab.api.make_namespace(namespace)
    command = [shutil.which("helm") or HELM.binary(), "-n", HOME]
    command += ["--kubeconfig", lab.api.kubeconfig("helm", groups=("system:masters",))]

    def helm(*words: Any) -> str:
        done = subprocess.run(
            [*command, *words], capture_output=True, text=True, check=False, timeout=RENDER_SECONDS
        )
        return done.stderr if done.returncode else ""

    def upgraded(before: dict[str, str], **values: Any) -> str:
        live = lab.api.request("GET", DEPLOYMENT)
        del live["metadata"]["resourceVersion"]
        live["spec"]["template"]["spec"]["containers"][0]["env"] = [
            {"name": f"ONEZONE_{name}", "value": value}
            for name, value in {"ONED_IMAGE": IMAGE, **before}.items()
        ]
        lab.api.request("PUT", DEPLOYMENT, live)
        options = [f"--set-json={name}={json.dumps(value)}" for name, value in values.items()]
        return helm("upgrade", RELEASE, CHART, "--dry-run=server", "--reset-values", *options)

    for name, spec in SPECS.items():
        lab.declare(TEAM, name, **spec)
    for name, labels in (("plain-ssh", {"onezone.dev/zone": "plain"}), ("second-ssh", {})):
        secret = {"metadata": {"name": name, "labels": labels}}
        lab.api.request("POST", f"/api/v1/namespaces/{TEAM}/secrets", secret)
    assert helm("install", RELEASE, CHART, "--skip-crds", "--set=replicas=0") == ""
    yield upgraded
    lab.api.request("DELETE", f"{ZONES}/namespaces/{TEAM}/onezones")
    assert helm("uninstall", RELEASE) == ""


def asked_for(error: str) -> set[tuple[str, str, str]]:
    """Zone, entry and value of each line."""
    return set(re.findall(rf'{TEAM}/(\w+): add "(.*?)" to ([\w.]+)', error))


def test_release_0_1_watched_all_namespaces_by_default(upgrade: Upgrade):
    error = upgrade({"NAMESPACES": ""}, allowed=EVERYTHING)
    assert asked_for(error) == {(name, TEAM, "watchNamespaces") for name in SPECS}, error
    assert upgrade({"NAMESPACES": ""}, allowed=EVERYTHING, watchNamespaces=["*"]) == ""


@pytest.mark.timeout(300)
def test_the_chart_asks_for_exactly_what_the_operator_needs(upgrade: Upgrade, lab: Lab):
    needed = {("second", "second-ssh", "allowed.secrets")}
    for name in ("first", "second"):
        spec = OneZone.model_validate(lab.zone(TEAM, name)).spec
        for use in allowlist._uses(spec, IMAGE, TEAM):
            needed.add((name, use.name, f"allowed.{Allowed.model_fields[use.kind].alias}"))
    none = {f"allowed.{kind}": [] for kind in ("nodeLabels", "tokenServices", "tokenAudiences")}
    error = upgrade({"NAMESPACES": TEAM}, watchNamespaces=[TEAM], **none)
    assert asked_for(error) == needed, error

    # What these lists refuse leaves the OneZone managed.
    others = {"config", "hosts", "imageSources", "attributes", "adoptions", "administrators"}
    values = {f"allowed.{kind}": ["onezone-[a-c]?t*"] for kind in EVERYTHING.keys() - others}
    assert {value for _, _, value in needed} == values.keys(), "SPECS must use every list"
    zones = [OneZone.model_validate(lab.zone(TEAM, name)) for name in SPECS]
    used = {it.form for it in ZONE_RULES for zone in zones if any(evaluate([it], zone))}
    assert used == FORMS.keys(), "SPECS must use every form"
    for entry, value in {each[1:] for each in needed}:
        values[value].append(entry)
    assert upgrade({"NAMESPACES": TEAM}, watchNamespaces=[TEAM], **values) == ""


def test_only_zones_that_are_managed_now_count(upgrade: Upgrade):
    assert upgrade({"NAMESPACES": HOME}) == ""
    before = {"NAMESPACES": TEAM, "ALLOWED": Allowed().model_dump_json(by_alias=True)}
    assert asked_for(upgrade(before)) == {("plain", TEAM, "watchNamespaces")}
    assert upgrade(before, abandonZones=[f"{TEAM}/plain"]) == ""


def test_the_chart_asks_for_exactly_what_fixtures_need(upgrade: Upgrade, lab: Lab, request):
    needed = {
        # The planner asks for these when it reads a Secret or resolves a group.
        ("OneTemplate", "files", "secrets"),
        ("OneUser", "ada", "secrets"),
        ("OneUser", "it", "administrators"),
    }
    plain = {"zoneRef": {"name": "plain"}}
    for name, spec in FIXTURES.items():
        request.addfinalizer(partial(lab.api.request, "DELETE", PATHS[name].path(TEAM)))
        kind, live = KINDS[name], lab.declare_fixture(TEAM, name, "it", **plain, **spec)
        cloud = Cloud([], Allowed(), history="", key=b"")
        subject = Subject(kind.model.model_validate(live), cloud, datetime.now(UTC))
        declared = attributes.parse(subject.spec.attributes, kind.reserved)
        for use in (*kind.uses(subject), *privileges.attribute_uses(kind, subject, declared)):
            needed.add((name, use.name, Allowed.model_fields[use.kind].alias or use.kind))
    login = {"loginSecretRef": {"name": "login"}}
    lab.declare_fixture(TEAM, "OneImage", "own", **plain, **login, **FIXTURES["OneImage"])

    before = {"NAMESPACES": TEAM, "ALLOWED": json.dumps(EVERYTHING)}
    error = upgrade(before, watchNamespaces=[TEAM], abandonZones=["*/first", "*/second"])
    assert set(re.findall(rf'(\w+) {TEAM}/it: add "(.*?)" to allowed.(\w+)', error)) == needed, (
        error
    )
    assert f"{TEAM}/own" not in error
    assert upgrade(before, watchNamespaces=[TEAM], abandonZones=[f"{TEAM}/*"]) == ""
