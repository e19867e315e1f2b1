"""The console's Service and Ingress follow spec.console, and never stop a zone."""

from dataclasses import replace

import pytest
from cryptography import x509

from oned.config import parse_config
from onezone_operator.kube.apply import secret_data
from onezone_operator.models.console import IngressTrust
from onezone_operator.reconcile import plan
from onezone_operator.reconcile.steps import ApplyObjects, Nothing, RegisterMember
from onezone_operator.resources.configuration import build_oned_conf
from onezone_operator.resources.console import build_console, console_url
from onezone_operator.resources.pod import build_pod_template
from tests.operator.support import settling
from tests.operator.support.facts import NOW, build_observed, build_reports, build_zone
from tests.operator.support.network import End, is_let_through
from tests.operator.support.policies import SERVER, STRANGER, policies
from tests.operator.support.settling import grown
from tests.operator.support.world import World

EXPOSED = {"ingress": {"host": "cloud.example"}}
SERVICE = ("Service", "zone-console")


def without_service(observed):
    return replace(observed, objects={k: v for k, v in observed.objects.items() if k != SERVICE})


async def settle(world, **spec):
    world.declare(**spec)
    for _ in range(12):
        await world.run_pass()
        world.step()
    assert world.is_as_desired()
    return {kind for kind, name in world.objects if name.startswith("zone-console")}


def test_the_service_includes_servers_that_are_not_ready():
    (service,) = build_console(build_zone(), IngressTrust())
    assert service["spec"]["publishNotReadyAddresses"]
    labels = build_pod_template(build_zone())["metadata"]["labels"]
    assert service["spec"]["selector"].items() <= labels.items()


def test_the_ingress_exposes_only_the_console():
    ingress = {"host": "cloud.example", "className": "nginx", "tlsSecretRef": {"name": "cloud"}}
    zone = build_zone(console={"ingress": ingress}, tls={"enabled": True})
    service, made = build_console(zone, IngressTrust())
    (rule,) = made["spec"]["rules"]
    assert [path["path"] for path in rule["http"]["paths"]] == ["/console"]
    assert made["spec"]["tls"] == [{"hosts": ["cloud.example"], "secretName": "cloud"}]
    assert made["spec"]["ingressClassName"] == "nginx"
    assert "HTTPS" in made["metadata"]["annotations"].values()
    assert service["spec"]["ports"][0]["appProtocol"] == "https"
    assert console_url(zone) == "https://cloud.example/console/"


def test_an_ingress_without_a_secret_serves_only_https():
    _, made = build_console(build_zone(console=EXPOSED), IngressTrust())
    assert made["spec"]["tls"] == [{"hosts": ["cloud.example"]}]
    annotations = made["metadata"]["annotations"]
    assert annotations["nginx.ingress.kubernetes.io/force-ssl-redirect"] == "true"
    assert annotations["traefik.ingress.kubernetes.io/router.tls"] == "true"


@pytest.mark.parametrize("has_traefik", [False, True])
async def test_controllers_verify_the_servers_with_the_ca_and_get_no_key(has_traefik):
    world = World(has_traefik=has_traefik)
    world.declare(replicas=1, console=EXPOSED)
    await settling.settle(world)
    annotations = world.objects["Ingress", "zone-console"]["metadata"]["annotations"]
    nginx = {key.rpartition("/proxy-ssl-")[2]: value for key, value in annotations.items()}
    assert (nginx["verify"], nginx["secret"]) == ("on", "front/zone-console-ca")
    served = secret_data(world.objects["Secret", "zone-tls"])
    names = x509.load_pem_x509_certificate(served["tls.crt"]).extensions.get_extension_for_class(
        x509.SubjectAlternativeName
    )
    assert x509.DNSName(nginx["name"]) in names.value
    assert secret_data(world.objects["Secret", "zone-console-ca"]) == {"ca.crt": served["ca.crt"]}

    assert "front-zone-console-ca@kubernetescrd" in (
        world.objects[SERVICE]["metadata"]["annotations"].values()
    )
    transport = world.objects.get(("ServersTransport", "zone-console-ca"), {}).get("spec")
    wanted = {"serverName": nginx["name"], "rootCAsSecrets": ["zone-console-ca"]}
    assert transport == (wanted if has_traefik else None)

    world.objects["Secret", "zone-console-ca"]["data"]["ca.crt"] = "b3RoZXI="
    await settle(world)
    assert secret_data(world.objects["Secret", "zone-console-ca"]) == {"ca.crt": served["ca.crt"]}


def test_an_ingress_restarts_no_server():
    assert build_pod_template(build_zone(console=EXPOSED)) == build_pod_template(build_zone())


async def test_objects_and_status_follow_the_spec():
    world = await grown(1)
    assert await settle(world, console=EXPOSED) == {
        "Service",
        "Ingress",
        "Secret",
        "ServersTransport",
    }
    assert world.zone().status.console.url == "https://cloud.example/console/"
    assert await settle(world, console={}) == {"Service"}
    assert world.zone().status.console.url == "https://zone-console.front.svc:2633/console/"
    assert await settle(world, console={"enabled": False}) == set()
    assert world.zone().status.console is None


async def test_the_service_leaves_out_a_fenced_server_while_another_is_ready():
    world = await grown(3)
    for fenced, down, is_published in (
        (["zone-2"], set(), False),
        (["zone-2"], {"zone-0", "zone-1"}, True),
        ([], set(), True),
    ):
        world.declare(fencedServers=fenced)
        world.down = down
        for _ in range(15):
            await world.run_pass()
            world.step()
        assert world.objects[SERVICE]["spec"]["publishNotReadyAddresses"] is is_published


async def test_a_zone_without_an_ingress_needs_no_access_to_them():
    world = await grown(1)
    assert not [request for request in world.requests if "Ingress" in request]


@pytest.mark.parametrize("console", [{}, {"enabled": False}, EXPOSED])
def test_a_foreign_service_is_left_alone(console):
    zone = build_zone(console=console)
    observed = build_observed(zone)
    observed.objects[SERVICE] = {"metadata": {"name": "zone-console", "uid": "theirs"}}
    step = plan(zone, observed, NOW)
    assert step.reason == "NameTaken" if console is EXPOSED else isinstance(step, Nothing)


def test_the_service_comes_after_repairs_but_needs_no_quorum():
    growing = build_zone(replicas=5)
    assert isinstance(plan(growing, without_service(build_observed(growing)), NOW), RegisterMember)
    zone = build_zone()
    stuck = build_observed(zone, reports=build_reports(leader=None, silent=(1, 2)))
    assert isinstance(plan(zone, without_service(stuck), NOW), ApplyObjects)


def test_policies_let_the_ingress_controller_in():
    controller = End("edge", {}, {"role": "ingress"})
    clients = [{"podSelector": {"matchLabels": {"role": "front-end"}}}]
    peers = [{"namespaceSelector": {"matchLabels": {"role": "ingress"}}}]
    assert not is_let_through(policies(clientsFrom=clients), controller, SERVER, 2633)
    made = policies(clientsFrom=clients, consoleFrom=peers)
    assert is_let_through(made, controller, SERVER, 2633)
    assert not is_let_through(made, controller, SERVER, 2636)
    assert not is_let_through(made, STRANGER, SERVER, 2633)


def test_traefik_finds_its_service_annotations_on_the_service():
    transport = {"traefik.ingress.kubernetes.io/service.serverstransport": "zone@file"}
    router = {"traefik.ingress.kubernetes.io/router.entrypoints": "websecure"}
    ingress = {"host": "cloud.example", "annotations": transport | router}
    service, _ = build_console(build_zone(console={"ingress": ingress}), IngressTrust())
    found = service["metadata"]["annotations"]
    assert {key: value for key, value in found.items() if key.startswith("traefik")} == transport


def test_servers_trust_the_listed_proxies_and_by_default_none():
    assert "TRUSTED_PROXIES" not in build_oned_conf(build_zone())
    networks = ["10.244.8.0/24", "2001:db8::/64"]
    config = parse_config(build_oned_conf(build_zone(trustedProxies=networks)))
    assert [str(each) for each in config.trusted_proxies] == networks
