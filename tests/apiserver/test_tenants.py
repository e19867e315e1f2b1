"""Two tenants of a real zone, with the chart installed and the operator under its account."""

import asyncio
import shutil
import signal
import subprocess
from collections.abc import Callable
from typing import Any

import pytest

from lab import oldest
from lab.goprograms import HELM
from lab.operatorlab.lab import Lab, Operator
from lab.processes import BenchmarkError, wait_until
from onezone_operator import naming
from onezone_operator.config import Allowed
from onezone_operator.errors import Forbidden
from onezone_operator.kube import KubeReader
from onezone_operator.kube.interface import KINDS
from tests.apiserver.chart_roles import RBAC, used_by
from tests.apiserver.rendering import CHART

HOME, FIRST, SECOND, STRANGE = "tenants-cloud", "tenant-a", "tenant-b", "tenant-of-nobody"
RELEASE = "tenants-onezone-operator"
OPERATOR = f"system:serviceaccount:{HOME}:{RELEASE}"
LOGIN = {"zoneRef": {"name": "zone", "namespace": HOME}, "loginSecretRef": {"name": "login"}}
SECONDS = 120

pytestmark = pytest.mark.timeout(600)


def helm(lab: Lab, *words: Any) -> subprocess.CompletedProcess[str]:
    login = lab.api.kubeconfig("helm", groups=("system:masters",))
    command = [shutil.which("helm") or HELM.binary(), "--kubeconfig", login, "-n", HOME, *words]
    return subprocess.run(command, capture_output=True, text=True, check=False, timeout=SECONDS)


def install(lab: Lab, *tenants: str) -> subprocess.CompletedProcess[str]:
    listed = f"tenantNamespaces={{{','.join(tenants)}}}"
    return helm(lab, "upgrade", "--install", "--skip-crds", RELEASE, CHART, "--set", listed)


def start(lab: Lab, name: str) -> Operator:
    return lab.operator(
        name,
        kubeconfig=lab.api.kubeconfig(OPERATOR, token=lab.api.token(HOME, RELEASE)),
        namespaces=HOME,
        tenant_namespaces=f"{FIRST},{SECOND}",
        allowed=Allowed(
            attributes=("*",), hosts=("host",), adoptions=("OneVDC/default",)
        ).model_dump_json(by_alias=True),
        steady_seconds="1",
    )


def set_secret(lab: Lab, namespace: str, name: str, **values: str) -> None:
    manifest = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}}
    lab.api.apply(KINDS["Secret"].path(namespace, name), manifest | {"stringData": values})


def wait_for(lab: Lab, namespace: str, kind: str, name: str, reason: str) -> Any:
    """Wait until a fixture has a reason, and return its status."""

    def status() -> Any:
        return lab.api.request("GET", KINDS[kind].path(namespace, name))["status"]

    wait_until(
        lambda: any(each["reason"] == reason for each in status().get("conditions", ())),
        f"{reason}: {namespace}/{name}",
        SECONDS,
    )
    return status()


def may(lab: Lab, user: str, verb: str, kind: str, namespace: str, *, part: str = "") -> bool:
    group = KINDS[kind].api_version.rpartition("/")[0]
    asked = {"verb": verb, "group": group, "resource": KINDS[kind].plural}
    asked |= {"namespace": namespace, "subresource": part}
    review = {"spec": {"user": user, "resourceAttributes": asked}}
    path = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
    return lab.api.request("POST", path, review)["status"]["allowed"]


def admit(lab: Lab, name: str) -> None:
    """Declare a user, a group and its network, and let the Kubernetes user of that name in."""
    set_secret(lab, HOME, f"onezone-{name}", password=f"secret-of-{name}")
    set_secret(lab, name, "login", username=name, password=f"secret-of-{name}")
    password = {"name": f"onezone-{name}"}
    lab.declare_fixture(HOME, "OneGroup", name, mayCreate=["IMAGE", "TEMPLATE"])
    lab.declare_fixture(HOME, "OneUser", name, group=name, passwordSecretRef=password)
    lab.declare_fixture(HOME, "OneNetwork", name, attributes={"VN_MAD": "dummy", "BRIDGE": name})
    lab.declare_fixture(HOME, "OneVDC", name, groups=[name], networks=[name])
    binding = {
        "metadata": {"name": "tenant"},
        "roleRef": {"kind": "ClusterRole", "name": f"{RELEASE}-tenant"},
        "subjects": [{"kind": "User", "name": name}],
    }
    lab.api.request("POST", f"{RBAC}/namespaces/{name}/rolebindings", binding)


def check_second_tenant(lab: Lab, image: int) -> None:
    """Whatever the first tenant has looks like something that does not exist."""

    def reads(secret: str) -> dict[str, Any]:
        return {"X": {"secretKeyRef": {"name": secret, "key": "text"}}}

    attempts: dict[str, Callable[[str], Any]] = {
        FIRST: lambda it: {"NIC": {"NETWORK": it}},
        "disk": lambda it: {"DISK": {"IMAGE": it}},
        "own": reads,
    }
    for number, (name, build) in enumerate(attempts.items()):
        told = set()
        for resource, target in ((f"real-{number}", name), (f"none-{number}", "nothing")):
            lab.declare_fixture(SECOND, "OneTemplate", resource, **LOGIN, attributes=build(target))
            status = wait_for(lab, SECOND, "OneTemplate", resource, "Waiting")
            told.add(status["message"].replace(target, ""))
        assert len(told) == 1
    login = LOGIN | {"loginSecretRef": {"name": f"x/../../../{FIRST}/secrets/login"}}
    lab.declare_fixture(SECOND, "OneTemplate", "as-first", **login)
    assert "Secret" in wait_for(lab, SECOND, "OneTemplate", "as-first", "Waiting")["message"]
    lab.declare_fixture(SECOND, "OneImage", "disk", **LOGIN, datastore="all", sizeMB=8, adopt=True)
    assert wait_for(lab, SECOND, "OneImage", "disk", "InSync")["id"] != image


def check_rights(lab: Lab) -> None:
    assert used_by(lab, OPERATOR)[1] == set(), "the operator asks for what it may not have"
    for kind in ("Secret", "Role", "RoleBinding"):
        assert not any(may(lab, OPERATOR, it, kind, FIRST) for it in ("create", "patch", "list"))
    assert may(lab, SECOND, "create", "OneImage", SECOND)
    assert not may(lab, SECOND, "patch", "OneImage", SECOND, part="status")
    assert not may(lab, SECOND, "create", "OneUser", SECOND)
    assert not may(lab, SECOND, "get", "OneImage", FIRST)
    with pytest.raises(BenchmarkError, match="needs loginSecretRef"):
        lab.declare_fixture(SECOND, "OneTemplate", "as-oneadmin", zoneRef=LOGIN["zoneRef"])
    with pytest.raises(BenchmarkError, match="cannot be added or removed"):
        lab.declare_fixture(FIRST, "OneTemplate", "web")

    lab.declare_fixture(STRANGE, "OneTemplate", "web")
    login = lab.api.kubeconfig(OPERATOR, token=lab.api.token(HOME, RELEASE))

    async def patch() -> None:
        async with KubeReader(request_seconds=30, kubeconfig=login) as client:
            change = {"spec": {"adopt": True}}
            await client.patch("OneTemplate", STRANGE, "web", change, manager="test")

    if lab.api.version != oldest.KUBERNETES:  # It has no admission policies.
        with pytest.raises(Forbidden, match="does not manage the namespace"):
            asyncio.run(patch())


def test_tenants_are_apart_and_can_leave(lab: Lab):
    for name in (HOME, FIRST, SECOND, STRANGE):
        lab.api.make_namespace(name)
    assert install(lab, FIRST, SECOND).stderr == ""
    operator = start(lab, "tenants")
    try:
        with lab.real_objects() as zone:
            lab.declare(HOME, "zone", replicas=1, tenantNamespaces=[FIRST, SECOND])
            drivers = {"DS_MAD": "dummy", "TM_MAD": "dummy"}
            lab.declare_fixture(HOME, "OneDatastore", "all", attributes=drivers, permissions="644")
            lab.declare_fixture(HOME, "OneHost", "host", driver="dummy")
            for name in (FIRST, SECOND):
                admit(lab, name)
            lab.declare_fixture(HOME, "OneVDC", "default", adopt=True, hosts=["*"])
            for name in (FIRST, SECOND, "default"):
                wait_for(lab, HOME, "OneVDC", name, "InSync")

            set_secret(lab, FIRST, "own", text="private")
            owned = {**LOGIN, "deletionPolicy": "Delete"}
            attributes = {
                "DISK": {"IMAGE": "disk"},
                "NIC": {"NETWORK": FIRST},
                "X": {"secretKeyRef": {"name": "own", "key": "text"}},
            }
            lab.declare_fixture(FIRST, "OneImage", "disk", **owned, datastore="all", sizeMB=8)
            lab.declare_fixture(FIRST, "OneTemplate", "web", **owned, attributes=attributes)
            wait_for(lab, FIRST, "OneTemplate", "web", "InSync")
            image = wait_for(lab, FIRST, "OneImage", "disk", "InSync")["id"]
            check_second_tenant(lab, image)
            check_rights(lab)
            assert f"Keep {FIRST} in tenantNamespaces" in install(lab, SECOND).stderr

            # The next operator finds that its Role and the login are gone.
            lab.end(operator, signal.SIGKILL)
            lab.api.request("DELETE", f"/api/v1/namespaces/{FIRST}")
            wait_until(lambda: not may(lab, OPERATOR, "get", "Secret", FIRST), "no Role", SECONDS)
            operator = start(lab, "tenants-again")
            wait_until(lambda: not lab.api.find(f"/api/v1/namespaces/{FIRST}"), "gone", SECONDS)
            client = zone.client(next(iter(zone.servers.values())).endpoint)
            assert f"<UNAME>{FIRST}</UNAME>" in client.call("one.image.info", image)
            lab.declare_fixture(SECOND, "OneTemplate", "later", **LOGIN)
            wait_for(lab, SECOND, "OneTemplate", "later", "InSync")
            assert install(lab, SECOND).stderr == ""
    finally:
        lab.end(operator)
        helm(lab, "uninstall", RELEASE)
        for namespace in (HOME, SECOND, STRANGE):
            for kind in (naming.KIND, *naming.FIXTURE_PLURALS):
                lab.api.request("DELETE", KINDS[kind].path(namespace))
