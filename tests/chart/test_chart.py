"""The chart renders what it should, refuses what it should, and is in step with the operator."""

import json
import re
import shutil
from pathlib import Path
from typing import Any

import click.testing
import pytest
import yaml

from oned.telemetry import cloud_scrapes
from onezone_operator import cli, naming, rbac
from onezone_operator.config import Allowed, Settings
from tests.chart.rendering import CHART, ROOT, helm, needs_helm, render


def one(kind: str, objects: list[dict[str, Any]]) -> dict[str, Any]:
    (found,) = (each for each in objects if each["kind"] == kind)
    return found


def test_crds_are_the_repositorys():
    """Helm installs its own copy: it must be the same bytes."""
    for path in (ROOT / "crds").glob("*.yaml"):
        assert (CHART / "crds" / path.name).read_bytes() == path.read_bytes()
    assert len(list((CHART / "crds").iterdir())) == len(list((ROOT / "crds").iterdir()))


def test_every_value_is_commented_and_has_a_schema():
    values = yaml.safe_load((CHART / "values.yaml").read_text())
    schema = json.loads((CHART / "values.schema.json").read_text())
    text = (CHART / "values.yaml").read_text()
    for name in values:
        assert name in schema["properties"], f"{name} is not in values.schema.json"
        assert f"# {name}" in text or f"{name}." in text or f", {name}" in text, name
    assert schema["additionalProperties"] is False


@needs_helm
def test_lint():
    done = helm("lint", "--strict", CHART)
    assert done.returncode == 0, done.stdout + done.stderr


@needs_helm
@pytest.mark.parametrize(
    ("namespaces", "expected"), [([], ["there"]), (["one", "two"], ["one", "two"]), (["*"], [None])]
)
def test_rules_are_the_operators(namespaces: list[str], expected: list[str | None]):
    """Granted is what the operator needs: in the release's namespace unless more is asked for."""
    objects = render(
        f"watchNamespaces={json.dumps(namespaces)}", "rbac.aggregate=false", "rbac.readNodes=false"
    )
    roles = [each for each in objects if each["kind"] in ("Role", "ClusterRole")]
    lease = roles.pop()
    assert lease["metadata"]["name"] == "here-onezone-operator-lease"
    known = json.dumps(lease["rules"]).replace("here-onezone-operator", naming.OPERATOR)
    assert json.loads(known) == [dict(rule) for rule in rbac.LEASE_RULES]
    kind = "ClusterRole" if namespaces == ["*"] else "Role"
    assert {role["kind"] for role in roles} == {kind}
    assert [role["metadata"].get("namespace") for role in roles] == expected
    for role in roles:
        assert role["rules"] == [dict(rule) for rule in rbac.RBAC_RULES]


@needs_helm
@pytest.mark.parametrize(
    ("settings", "is_granted", "is_read"),
    [
        ([], True, True),
        (["rbac.readNodes=false"], False, False),
        (["rbac.aggregate=false"], False, False),
        (["rbac.aggregate=false", "rbac.readNodes=true"], True, True),
        (["rbac.aggregate=false", 'watchNamespaces=["*"]'], True, True),
        (["rbac.create=false", "rbac.readNodes=true"], False, True),
    ],
)
def test_reading_nodes(settings: list[str], is_granted: bool, is_read: bool):
    objects = render(*settings)
    assert (list(rbac.CLUSTER_RULES) in [role.get("rules") for role in objects]) == is_granted
    assert ("ONEZONE_READ_NODES" not in json.dumps(objects)) == is_read


@needs_helm
def test_aggregated_roles_cover_every_kind_and_write_no_status():
    def granted(role: str) -> set[tuple[str, str]]:
        label = f"rbac.authorization.k8s.io/aggregate-to-{role}"
        (found,) = [it for it in objects if it["metadata"].get("labels", {}).get(label) == "true"]
        rules = found["rules"]
        return {(it, verb) for rule in rules for it in rule["resources"] for verb in rule["verbs"]}

    objects = render()
    plurals = {path.name.partition(".")[0] for path in (CHART / "crds").iterdir()}
    assert {it for it, verb in granted("view") if verb == "list"} == plurals
    assert {verb for _, verb in granted("view")} == {"get", "list", "watch"}
    assert {it for it, verb in granted("edit") if verb == "create"} == plurals - {"onezones"}
    assert {it for it, _ in granted("edit")} == plurals | {"onezones/scale"}
    assert granted("admin") == {("onezones", "create")}


@needs_helm
@pytest.mark.parametrize(
    ("watched", "added"),
    [
        ("one", {"tenant": None, "fixtures": "team", "finalizers": None}),
        ("*", {"tenant": None}),
    ],
)
def test_roles_for_tenants(watched: str, added: dict[str, str | None]):
    setting = f'watchNamespaces=["{watched}"]'
    before = render(setting)
    roles = [
        each
        for each in render(setting, 'tenantNamespaces=["team"]')
        if each["kind"] in ("Role", "ClusterRole") and each not in before
    ]
    places = {it["metadata"]["name"]: it["metadata"].get("namespace") for it in roles}
    assert places == {f"here-onezone-operator-{name}": it for name, it in added.items()}
    others = {
        (resource, verb)
        for role in roles
        for rule in role["rules"]
        if rule["apiGroups"] != [naming.GROUP]
        for resource in rule["resources"]
        for verb in rule["verbs"]
    }
    assert others <= {("secrets", "get"), ("events", "create")}


@needs_helm
def test_environment_is_the_operators_settings():
    """A variable that the operator does not know would be a setting without effect."""
    objects = render('watchNamespaces=["one","two"]', 'logLevel="debug"')
    (container,) = one("Deployment", objects)["spec"]["template"]["spec"]["containers"]
    environment = {each["name"]: each.get("value") for each in container["env"]}
    known = {f"ONEZONE_{name.upper()}" for name in Settings.model_fields}
    assert environment.keys() <= known
    assert environment["ONEZONE_NAMESPACES"] == "one,two"
    assert environment["ONEZONE_LOG_LEVEL"] == "DEBUG"
    ports = {port["name"]: port["containerPort"] for port in container["ports"]}
    assert ports == {"health": Settings().probe_port, "metrics": Settings().metrics_port}


@needs_helm
@pytest.mark.parametrize(
    ("namespaces", "expected"), [([], "there"), (["one", "two"], "one,two"), (["*"], "")]
)
def test_operator_manages_what_it_has_rights_for(namespaces: list[str], expected: str):
    objects = render(f"watchNamespaces={json.dumps(namespaces)}")
    (container,) = one("Deployment", objects)["spec"]["template"]["spec"]["containers"]
    environment = {each["name"]: each.get("value") for each in container["env"]}
    assert environment["ONEZONE_NAMESPACES"] == expected


@needs_helm
def test_what_zones_may_name_has_the_operators_defaults():
    (container,) = one("Deployment", render())["spec"]["template"]["spec"]["containers"]
    environment = {each["name"]: each.get("value") for each in container["env"]}
    rendered = json.loads(environment["ONEZONE_ALLOWED"])
    assert rendered.keys() == Allowed().model_dump(by_alias=True).keys()
    assert Allowed.model_validate(rendered) == Allowed()


@needs_helm
@pytest.mark.parametrize("replicas", [0, 1, 2, 3])
def test_replicas_share_a_lease_and_one_may_be_evicted(replicas: int):
    objects = render(f"replicas={replicas}")
    deployment = one("Deployment", objects)["spec"]
    (container,) = deployment["template"]["spec"]["containers"]
    environment = {each["name"]: each for each in container["env"]}
    field = environment["ONEZONE_LEASE_NAMESPACE"]["valueFrom"]["fieldRef"]["fieldPath"]
    assert field == "metadata.namespace"
    (role,) = (
        each
        for each in objects
        if each["kind"] == "Role" and each["metadata"]["name"].endswith("-lease")
    )
    names = [name for rule in role["rules"] for name in rule.get("resourceNames", ())]
    assert names == [environment["ONEZONE_LEASE_NAME"]["value"]]
    budgets = [each["spec"] for each in objects if each["kind"] == "PodDisruptionBudget"]
    assert [each["maxUnavailable"] for each in budgets] == ([1] if replicas > 1 else [])
    labels = deployment["template"]["metadata"]["labels"].items()
    for each in (*budgets, {"selector": deployment["selector"]}):
        assert each["selector"]["matchLabels"].items() <= labels
    (spread,) = deployment["template"]["spec"]["topologySpreadConstraints"]
    assert spread["labelSelector"]["matchLabels"].items() <= labels
    assert deployment["strategy"]["type"] == "RollingUpdate"


@needs_helm
def test_pods_meet_the_restricted_standard():
    objects = render()
    deployment = one("Deployment", objects)["spec"]["template"]["spec"]
    for spec in (deployment, one("Pod", objects)["spec"]):
        assert spec["securityContext"]["runAsNonRoot"] is True
        assert spec["securityContext"]["seccompProfile"] == {"type": "RuntimeDefault"}
        assert not {"hostNetwork", "hostPID", "hostIPC"} & spec.keys()
        for container in spec["containers"]:
            context = container["securityContext"]
            assert context["allowPrivilegeEscalation"] is False
            assert context["readOnlyRootFilesystem"] is True
            assert context["capabilities"] == {"drop": ["ALL"]}
            assert container["resources"]["requests"]["memory"]
            assert ":latest" not in container["image"]
        for volume in spec.get("volumes", []):
            assert volume.keys() - {"name"} <= {"emptyDir", "configMap", "secret", "projected"}


@needs_helm
def test_selectors_match_and_services_lead_somewhere():
    objects = render()
    template = one("Deployment", objects)["spec"]["template"]
    labels = template["metadata"]["labels"].items()
    assert one("Deployment", objects)["spec"]["selector"]["matchLabels"].items() <= labels
    service = one("Service", objects)["spec"]
    assert service["selector"].items() <= labels
    ports = {port["name"] for port in template["spec"]["containers"][0]["ports"]}
    assert {port["targetPort"] for port in service["ports"]} <= ports
    test = one("Pod", objects)["metadata"]["labels"].items()
    assert not service["selector"].items() <= test


@needs_helm
def test_network_policy_of_the_operator():
    assert not [each for each in render() if each["kind"] == "NetworkPolicy"]
    peers = [{"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "monitoring"}}}]
    objects = render("networkPolicy.enabled=true", f"networkPolicy.metricsFrom={json.dumps(peers)}")
    policy = one("NetworkPolicy", objects)["spec"]
    template = one("Deployment", objects)["spec"]["template"]
    assert policy["podSelector"]["matchLabels"].items() <= template["metadata"]["labels"].items()
    assert policy["policyTypes"] == ["Ingress"]
    ports = {each["name"] for each in template["spec"]["containers"][0]["ports"]}
    allowed = {
        port["port"]: rule.get("from") for rule in policy["ingress"] for port in rule["ports"]
    }
    assert allowed == {"metrics": peers, "health": None}
    assert allowed.keys() == ports
    (open_to_all, _) = one("NetworkPolicy", render("networkPolicy.enabled=true"))["spec"]["ingress"]
    assert "from" not in open_to_all


MONITORING = {"PrometheusRule", "ServiceMonitor", "PodMonitor", "ConfigMap"}


@needs_helm
def test_monitoring_is_off_by_default():
    assert not MONITORING & {each["kind"] for each in render()}


@needs_helm
def test_alerts_are_those_of_the_file_and_lead_to_their_runbooks():
    address = "https://docs.example.org/main/"
    objects = render("monitoring.alerts=true", f'monitoring.runbookUrl="{address}"')
    groups = []
    for name in ("alerts.yaml", "alerts-operator.yaml"):
        text = (CHART / "files" / name).read_text()
        groups += yaml.safe_load(text.replace("docs/runbooks/", f"{address}docs/runbooks/"))[
            "groups"
        ]
    expected = {"groups": groups}
    assert one("PrometheusRule", objects)["spec"] == expected
    assert {each["kind"] for each in objects} & MONITORING == {"PrometheusRule"}


@needs_helm
@pytest.mark.parametrize("namespaces", [["*"], ["one", "two"]])
def test_monitors_find_the_operator_and_its_servers(namespaces: list[str]):
    watched = f"watchNamespaces={json.dumps(namespaces)}"
    objects = render("monitoring.monitors=true", watched, 'monitoring.labels={"release":"p"}')
    operator = one("ServiceMonitor", objects)
    labels = one("Service", objects)["metadata"]["labels"].items()
    assert operator["spec"]["selector"]["matchLabels"].items() <= labels
    (endpoint,) = operator["spec"]["endpoints"]
    ports = {port["name"] for port in one("Service", objects)["spec"]["ports"]}
    assert endpoint["port"] in ports
    servers = one("PodMonitor", objects)
    selected = servers["spec"]["selector"]["matchLabels"].items()
    assert selected <= naming.object_labels("zone").items()
    expected = {"any": True} if namespaces == ["*"] else {"matchNames": namespaces}
    assert servers["spec"]["namespaceSelector"] == expected
    (label,) = (
        label
        for relabeling in servers["spec"]["podMetricsEndpoints"][0]["relabelings"]
        for label in relabeling.get("sourceLabels", [])
    )
    assert label == "__meta_kubernetes_pod_label_" + re.sub(r"\W", "_", naming.ZONE_LABEL)
    for monitor in (operator, servers):
        assert monitor["metadata"]["labels"]["release"] == "p"


@needs_helm
def test_each_listed_zone_gets_a_monitor_beside_its_token():
    zones = [{"namespace": "a", "zone": "1", "tokenSecret": "s"}, {"namespace": "b", "zone": "z"}]
    objects = render(f"monitoring.cloudMetrics={json.dumps(zones)}")
    guarded, plain = (each for each in objects if each["kind"] == "PodMonitor")
    for monitor, zone in zip((guarded, plain), zones, strict=True):
        assert monitor["metadata"]["namespace"] == zone["namespace"]
        selected = monitor["spec"]["selector"]["matchLabels"]
        assert selected.items() <= naming.object_labels(zone["zone"]).items()
        assert naming.ZONE_LABEL in selected
    (endpoint,) = guarded["spec"]["podMetricsEndpoints"]
    credentials = endpoint.pop("authorization")["credentials"]
    assert credentials == {"name": "s", "key": naming.METRICS_TOKEN_KEY}
    assert plain["spec"]["podMetricsEndpoints"] == [endpoint]
    assert (endpoint["port"], endpoint["path"]) == ("admin", cloud_scrapes.PATH)
    assert endpoint["metricRelabelings"] == [{"action": "labeldrop", "regex": "instance|pod"}]


@needs_helm
def test_dashboards_are_the_files():
    objects = [each for each in render("monitoring.dashboards=true") if each["kind"] == "ConfigMap"]
    shipped = {name: json.loads(text) for each in objects for name, text in each["data"].items()}
    files = (CHART / "files" / "dashboards").glob("*.json")
    assert shipped == {f"onezone-{path.name}": json.loads(path.read_text()) for path in files}
    assert all(each["metadata"]["labels"]["grafana_dashboard"] == "1" for each in objects)


@needs_helm
def test_connection_cleaner_has_one_capability_and_no_token():
    assert not [each for each in render() if each["kind"] == "DaemonSet"]
    found = one("DaemonSet", render("connectionCleaner.enabled=true"))
    template = found["spec"]["template"]
    assert found["spec"]["selector"]["matchLabels"] == template["metadata"]["labels"]
    (container,) = template["spec"]["containers"]
    assert template["spec"]["automountServiceAccountToken"] is False
    assert container["securityContext"]["capabilities"] == {"drop": ["ALL"], "add": ["NET_ADMIN"]}
    command = click.testing.CliRunner().invoke(cli.main, [*container["args"], "--help"])
    assert command.exit_code == 0, command.output


@needs_helm
def test_digest_wins_over_tag():
    digest = "sha256:" + "a" * 64
    objects = render(f'image.digest="{digest}"', 'onedImage.tag="1.2.3"')
    (container,) = one("Deployment", objects)["spec"]["template"]["spec"]["containers"]
    assert container["image"].endswith(f"@{digest}")
    environment = {each["name"]: each.get("value") for each in container["env"]}
    assert environment["ONEZONE_ONED_IMAGE"].endswith(":1.2.3")


@needs_helm
@pytest.mark.parametrize(
    ("setting", "complaint"),
    [
        ("replicsa=1", "replicsa"),
        ("replicas=6", "replicas"),
        ("replicas=-1", "replicas"),
        ('image.tag="latest"', "tag"),
        ('logLevel="loud"', "logLevel"),
        ('resources.requests.memory="much"', "memory"),
        ('watchNamespaces=["Not A Name"]', "watchNamespaces"),
        ('watchNamespaces=["*","one"]', "watchNamespaces"),
        ('tenantNamespaces=["*"]', "tenantNamespaces"),
        ('tenantNamespaces=["default"]', "tenantNamespaces cannot have default"),
        ("allowed.everything=true", "everything"),
        ('image.pullPolicy="Sometimes"', "pullPolicy"),
        ('monitoring.runbookUrl="docs"', "runbookUrl"),
        ("monitoring.alert=true", "alert"),
        ("serviceAccount.create=false", "serviceAccount.name is needed"),
    ],
)
def test_wrong_values_are_refused(setting: str, complaint: str):
    options = ("--kube-version", "1.35", "--set-json", setting)
    done = helm("template", "here", CHART, *options)
    assert done.returncode != 0
    assert complaint in done.stderr


@needs_helm
@pytest.mark.parametrize("enabled", ["true", "false"])
def test_notes_say_when_the_connection_cleaner_is_off(enabled: str, tmp_path: Path):
    # `helm template` prints no notes, so a copy of the chart includes them in a manifest.
    chart = shutil.copytree(CHART, tmp_path / "chart")
    notes = 'notes: {{ include (print .Template.BasePath "/NOTES.txt") . | toJson }}'
    (chart / "templates" / "notes.yaml").write_text(notes)
    setting = f"connectionCleaner.enabled={enabled}"
    done = helm("template", chart, "--kube-version", "1.35", "--set", setting)
    assert done.returncode == 0, done.stderr
    assert ("The connection cleaner is off" in done.stdout) == (enabled == "false")


def own_pods(*settings: str) -> dict[str, dict[str, Any]]:
    objects = render("connectionCleaner.enabled=true", *settings)
    templates = {
        kind: one(kind, objects)["spec"]["template"] for kind in ("Deployment", "DaemonSet")
    }
    return templates | {"Pod": one("Pod", objects)}


@needs_helm
@pytest.mark.parametrize(
    ("settings", "ids"),
    [
        ((), (10001, 10001)),
        (("runAsUser=null", "runAsGroup=null"), (10001, 10001)),
        (("runAsUser=1000680000", "runAsGroup=0"), (1000680000, 0)),
        (("platformAssignsUsers=true",), (None, None)),
    ],
)
def test_user_of_the_pods(settings: tuple[str, ...], ids: tuple[int | None, int | None]):
    pods = own_pods(*settings)
    for kind in ("Deployment", "Pod"):
        context = pods[kind]["spec"]["securityContext"]
        assert (context.get("runAsUser"), context.get("runAsGroup")) == ids
        assert context["runAsNonRoot"]
    variables = pods["Deployment"]["spec"]["containers"][0]["env"]
    is_passed_on = {"name": "ONEZONE_PLATFORM_ASSIGNS_USERS", "value": "true"} in variables
    assert is_passed_on == (ids[0] is None)


@needs_helm
def test_every_pod_gets_labels_annotations_and_placement():
    spread = [{"maxSkew": 1, "topologyKey": "rack", "whenUnsatisfiable": "DoNotSchedule"}]
    nodes = {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": []}}
    values = {
        "podLabels": {"team": "1"},
        "podAnnotations": {"owner": "true"},
        "nodeSelector": {"pool": "a"},
        "affinity": nodes | {"podAntiAffinity": {}},
        "topologySpreadConstraints": spread,
        "extraVolumes": [{"name": "ca", "configMap": {"name": "ca"}}],
        "extraVolumeMounts": [{"name": "ca", "mountPath": "/mnt/ca"}],
    }
    pods = own_pods(*(f"{name}={json.dumps(value)}" for name, value in values.items()))
    for pod in pods.values():
        assert pod["metadata"]["labels"]["team"] == "1"
        assert pod["metadata"]["annotations"]["owner"] == "true"
    operator, test = pods["Deployment"]["spec"], pods["Pod"]["spec"]
    assert operator["nodeSelector"] == test["nodeSelector"] == {"pool": "a"}
    assert (operator["affinity"], test["affinity"]) == (values["affinity"], nodes)
    assert operator["topologySpreadConstraints"] == spread
    assert operator["volumes"][-1:] == values["extraVolumes"]
    assert operator["containers"][0]["volumeMounts"][-1:] == values["extraVolumeMounts"]
