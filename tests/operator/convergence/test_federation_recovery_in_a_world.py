"""A federated OneZone is restored, has a standby, and returns after it was out."""

import contextlib
import json
from dataclasses import replace

import pytest

from onezone_operator.errors import OperatorError
from onezone_operator.models.observed import ReportedFederation
from onezone_operator.plugin.view import Facts, build_view, render_table
from onezone_operator.reconcile.reporting.notices import notices_of_change
from tests.operator.support.facts import NOW, build_observed, build_zone
from tests.operator.support.operations import FROM_BACKUP, join
from tests.operator.support.servers import TOKEN
from tests.operator.support.settling import grown, settle, with_fitness
from tests.operator.support.world import World

MASTER = ReportedFederation("master")
OUT = ReportedFederation("slave", is_out=True)
RESTORE = {"type": "Restore", "location": "s3://b/zone.bck"}
RESUME = "exec -it zone-0 -- onezone federation resume"


async def run(world: World, passes: int = 6) -> list[str]:
    """Reconcile, and return the reasons of the Events that the status gives."""
    reasons = []
    for _ in range(passes):
        before = world.zone().status
        with contextlib.suppress(OperatorError):
            await world.run_pass()
        world.step()
        reasons += [it.reason for it in notices_of_change(before, world.zone().status)]
    return reasons


def reason(world: World, kind: str = "FederationReady") -> str | None:
    """The condition's reason; for any other kind only if it is true."""
    found = world.zone().status.condition(kind)
    return found.reason if found and (kind == "FederationReady" or found.status == "True") else None


async def master() -> World:
    world = await with_fitness(await grown(1))
    world.place = MASTER
    world.declare(federation={})
    await settle(world)
    return world


async def slave() -> World:
    world = await grown(1)
    join(world)
    await settle(world)
    await run(world)
    return world


async def test_a_restored_master_says_when_it_waits_and_what_to_run():
    world = await master()
    world.ask("back", **RESTORE, confirm=True)
    await run(world, 30)
    assert "takes newer users" in " ".join(world.task("back").status.preview)
    assert (reason(world), reason(world, "Reconciling")) == ("MasterRecovering",) * 2

    world.place = replace(world.place, waiting="zone 100 does not answer")
    assert (await run(world)).count("MasterWaiting") == 1
    status = world.zone().status
    assert status.federation.waiting == "zone 100 does not answer"
    assert {reason(world, it) for it in ("FederationReady", "Degraded", "Stalled")} == {
        "MasterWaiting"
    }
    assert status.plan.message.endswith(RESUME)

    world.declare(replicas=3)  # The wait blocks nothing.
    await run(world, 40)
    assert world.is_converged()
    world.place = MASTER
    assert "FederationReady" in await run(world)
    assert (reason(world), reason(world, "Reconciled")) == ("Member", "AsDesired")


async def test_a_restore_that_rolls_accounts_back_ends_with_the_command():
    world = await master()
    world.ask("back", **RESTORE, rollBackAccounts=True, confirm=True)
    await run(world, 30)
    task = world.task("back").status
    assert "resume --roll-back" in " ".join(task.preview)
    assert (task.outcome.status, task.message.endswith(RESUME)) == ("True", True)


async def test_a_new_zone_can_roll_accounts_back():
    world = World()
    restore = FROM_BACKUP["restore"] | {"rollBackAccounts": True}
    world.declare(replicas=1, bootstrap={"restore": restore})
    requests = set()
    for _ in range(20):
        await run(world, 1)
        config = world.objects.get(("ConfigMap", "zone-config"), {})
        requests.add(config.get("data", {}).get("founding") or "{}")
    asked = [it for it in map(json.loads, requests) if it]
    assert {(it["server"], it.get("roll_back_accounts")) for it in asked} == {
        ("zone-0", True),
        ("", None),
    }


@pytest.mark.parametrize("place", [None, ReportedFederation("slave")])
async def test_a_rollback_that_means_nothing_stops_no_server(place):
    world = await grown(1)
    world.place = place
    await run(world)
    world.ask("back", **RESTORE, rollBackAccounts=True, confirm=True)
    await run(world)
    assert "only for the master" in world.task("back").status.message
    assert (world.rebuilds, world.running()) == ([], {"zone-0"})


@pytest.mark.parametrize("place", [None, OUT], ids=["left", "expelled"])
async def test_a_zone_that_is_out_returns_only_with_a_new_token(place):
    world = await slave()
    world.place = place
    assert (await run(world)).count("OutOfFederation") == 1
    assert (world.joins, reason(world, "Stalled")) == ([(TOKEN, False)], "OutOfFederation")

    world.tokens.add("again")
    join(world, "again")
    world.declare(federation={"tokenSecretRef": {"name": "onezone-token"}, "keepAccounts": True})
    await run(world)
    assert (world.joins[1:], reason(world)) == ([("again", True)], "Member")
    world.place = place
    await run(world)
    assert len(world.joins) == 2


async def test_a_token_is_old_if_a_member_had_it_and_new_if_it_came_during_a_partition():
    world = await slave()
    world.tokens |= {"unused", "new"}
    join(world, "unused")
    await run(world)
    world.place = OUT
    await run(world)
    assert len(world.joins) == 1

    world.place = ReportedFederation("slave")
    join(world, "new")
    await run(world)
    assert len(world.joins) == 1
    world.place = OUT
    await run(world)
    assert world.joins[1:] == [("new", False)]


async def test_a_former_master_that_is_out_returns_with_its_first_token():
    world = await master()
    world.place = replace(MASTER, is_out=True)
    await run(world)
    join(world)
    await run(world)
    assert (world.joins, reason(world)) == ([(TOKEN, False)], "Member")


@pytest.mark.parametrize("place", [None, ReportedFederation("slave")])
async def test_a_standby_with_its_primarys_spec_joins_nothing(place):
    world = await grown(1)
    world.is_standby, world.place = True, place
    storage = {"volume": {"claimName": "archive"}}
    world.declare(standby={"zoneName": "primary", "storage": storage})
    join(world)
    await settle(world)
    await run(world)
    assert (world.joins, reason(world, "Reconciled")) == ([], "AsDesired")
    assert "federation" in [it["name"] for it in world.objects["Service", "zone"]["spec"]["ports"]]
    assert (world.zone().status.used_token is None) == (place is None)


async def test_a_federated_zone_without_the_port_says_so():
    world = await grown(1)
    assert reason(world) is None
    world.place = MASTER
    await run(world)
    assert reason(world) == "PortClosed"


def test_the_plugin_shows_the_command_for_a_master_that_waits():
    zone = build_zone(federation={})
    place = ReportedFederation("master", is_recovering=True, waiting="zone 100 does not answer")
    reports = {
        name: replace(report, federation=place)
        for name, report in build_observed(zone).reports.items()
    }
    view = build_view(Facts(zone, build_observed(zone, reports=reports), {}), NOW)
    (line,) = (it for it in render_table(view).splitlines() if it.startswith("Role:"))
    assert "zone 100 does not answer" in line
    assert line.endswith(RESUME)
