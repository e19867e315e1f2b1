"""spec.federation: the objects that it adds, and a join as the operator drives it."""

import contextlib
from dataclasses import replace

import pytest
from pydantic import ValidationError

from oned.config import parse_config
from onezone_operator.errors import OperatorError
from onezone_operator.models.observed import ReportedFederation
from onezone_operator.plugin.view import Facts, build_view, render_table
from onezone_operator.resources.configuration import build_oned_conf
from onezone_operator.resources.policies import build_policies
from onezone_operator.resources.services import build_leader_service, build_leader_slice
from tests.operator.support.facts import NOW, build_observed, build_zone
from tests.operator.support.operations import join
from tests.operator.support.world import World

TCP = {"port": 2638, "protocol": "TCP"}


async def settle(world: World, passes: int = 150) -> None:
    for _ in range(passes):
        with contextlib.suppress(OperatorError):
            await world.run_pass()
        world.step()
        if world.is_as_desired():
            return


async def lone_zone() -> World:
    world = World()
    world.declare(replicas=1)
    await settle(world)
    return world


def test_the_leader_service_has_the_port_and_is_advertised():
    zone = build_zone(federation={"nodePort": 32638}, endpoint={"type": "NodePort"})
    port = {"name": "federation", **TCP}
    assert build_leader_slice(zone)["ports"][-1] == port
    served = build_leader_service(zone)["spec"]["ports"][-1]
    assert served == {**port, "targetPort": 2638, "nodePort": 32638}
    advertised = parse_config(build_oned_conf(zone)).federation.addresses
    assert advertised == (f"zone.{zone.namespace}.svc:2638",)


def test_an_address_replaces_the_services_name():
    zone = build_zone(federation={"address": "[2001:db8::1]:443"})
    assert parse_config(build_oned_conf(zone)).federation.addresses == ("[2001:db8::1]:443",)


@pytest.mark.parametrize("address", ["master", 'a:1", MODE = "SLAVE', "https://master:2638"])
def test_an_address_is_a_host_and_a_port(address: str):
    with pytest.raises(ValidationError):
        build_zone(federation={"address": address})


def test_the_policy_opens_both_directions():
    network = {"ipBlock": {"cidr": "192.0.2.0/24"}}
    policy = {"enabled": True, "federationFrom": [network]}
    alone, federated = (
        build_policies(build_zone(networkPolicy=policy, **spec))[0]["spec"]
        for spec in ({}, {"federation": {"ports": [443]}})
    )
    assert federated["ingress"] == [*alone["ingress"], {"ports": [TCP], "from": [network]}]
    assert federated["egress"] == [*alone["egress"], {"ports": [{**TCP, "port": 443}]}]


async def test_a_slave_is_called_by_its_own_id():
    world = await lone_zone()
    join(world)
    await settle(world)
    world.declare(replicas=3)
    await settle(world)
    assert world.is_as_desired()
    status = world.zone().status.federation
    assert (status.zone_id, status.role, status.lag, status.silence_seconds) == (100, "slave", 0, 0)


@pytest.mark.parametrize(
    ("token", "said"),
    [("stale", "The token is unknown"), ("", "no Secret onezone-token with the key token")],
)
async def test_a_refused_join_is_reported_and_blocks_nothing(token: str, said: str):
    world = await lone_zone()
    join(world, token)
    world.declare(replicas=3)
    await settle(world)
    status = world.zone().status
    assert world.is_converged()
    assert (status.plan.waiting_for, status.federation) == ("StepFailed", None)
    assert status.plan.message.endswith(said)
    join(world)
    await settle(world)
    assert world.zone_id == 100


def test_the_plugin_shows_role_and_lag():
    zone = build_zone(federation={})
    reports = {
        name: replace(report, zone_id=101, federation=ReportedFederation("slave", 70, 200.5))
        for name, report in build_observed(zone).reports.items()
    }
    view = build_view(Facts(zone, build_observed(zone, reports=reports), {}), NOW)
    said = (
        "slave with the ID 101; up to 128 changes behind; cut off from its master for up to 256 s"
    )
    assert f"Role:     {said}" in render_table(view)
