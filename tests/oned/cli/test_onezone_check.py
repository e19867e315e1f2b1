"""``onezone check`` and the impairments in ``onezone show``, against servers on the wire."""

import json
from dataclasses import replace

import pytest

from oned.cli.programs.onezone.commands import onezone
from oned.fitness.impairments import (
    ADDRESS,
    CLOCK,
    DATABASE,
    DISK_SPEED,
    HOOK_SCRIPT,
    PEERS,
    SETTINGS,
)
from oned.fitness.overview import Overview, Server, Shown, State
from oned.fitness.problems import NETWORK_FULL, VM_FAILED, WRITES_STALLED
from oned.resources.zone.fitness import overview_xml
from tests.oned.cli.conftest import FrontEnd
from tests.oned.cli.zone_answers import zone_xml

NOWHERE = "http://127.0.0.1:1/RPC2"

FIT, DOWN = {}, {"state": State.UNREACHABLE}
DIFFERS = {"impairments": (Shown.of(SETTINGS.found("differs in VM_RESTRICTED_ATTR")),)}
STALLED = {"problems": (WRITES_STALLED.concern("It waits"),)}


def impaired(impairment=CLOCK, detail="is wrong", **more):
    return {"state": State.IMPAIRED, "impairments": (Shown.of(impairment.found(detail)),), **more}


def hearing(*numbers):
    return impaired(PEERS, hears=tuple(f"server-{number}" for number in numbers))


@pytest.fixture
def zone(monkeypatch, run):
    """Start a server for each description. Commands go to the last one that runs."""
    started = []

    def start(*described, leader=0, number=0, **overview):
        servers = tuple(
            replace(Server(at, f"server-{at}", True, at == leader, State.FIT), **changes)
            for at, changes in enumerate(described)
        )
        fronts = {it: FrontEnd() for it in servers if it.state is not State.UNREACHABLE}
        started.extend(fronts.values())
        endpoints = [fronts[it].endpoint if it in fronts else NOWHERE for it in servers]
        for it, front in fronts.items():
            front.answers["one.zone.info"] = zone_xml(front.endpoint, endpoints, number=number)
            front.answers["one.zone.raftstatus"] = (
                f"<RAFT><SERVER_ID>{it.id}</SERVER_ID><STATE>{2 + it.leads}</STATE><TERM>1</TERM>"
                f"<ZONE_ID>{number}</ZONE_ID></RAFT>"
            )
            view = Overview(it.name, servers, **overview)
            front.answers["one.zone.fitness"] = overview_xml(view)
            monkeypatch.setenv("ONE_XMLRPC", front.endpoint)
        return list(fronts.values())

    yield start
    for each in started:
        each.close()


def names(result):
    found = json.loads(result.out)["ZONE_CHECK"]["FINDINGS"].get("FINDING", [])
    return " ".join(it["NAME"] for it in found)


@pytest.mark.parametrize(
    ("servers", "overview", "code", "expected"),
    [
        ((FIT, FIT, FIT), {}, 0, ""),
        ((FIT,), {}, 0, "size"),
        ((FIT, FIT), {}, 0, "size"),
        ((FIT, DIFFERS, FIT), {}, 0, "settings"),
        ((FIT, FIT, FIT), {"auto_transfer": False}, 0, "transfers_off"),
        (({"despite": ("cpu",)}, FIT, FIT), {}, 0, "kept"),
        ((FIT, FIT, impaired()), {}, 1, "clock"),
        ((FIT, impaired(), impaired()), {}, 1, "clock clock"),
        ((FIT, impaired(ADDRESS), impaired()), {}, 1, "address clock"),
        ((FIT, impaired(ADDRESS), impaired(ADDRESS)), {}, 1, "address address no_successor"),
        ((FIT, impaired(ADDRESS), DOWN), {}, 1, "address unreachable quorum"),
        ((FIT, impaired(ADDRESS)), {}, 1, "address size no_successor"),
        ((FIT, hearing(0), hearing(0)), {}, 1, "peers peers no_successor"),
        ((FIT, hearing(0, 3, 4), hearing(0, 3, 4), FIT, FIT), {}, 1, "peers peers"),
        ((hearing(1), {"hears": ("server-0", "server-2")}, DOWN), {}, 1, "peers unreachable"),
        ((FIT, DOWN, DOWN), {}, 1, "unreachable unreachable quorum"),
        ((FIT, FIT, impaired(DISK_SPEED, can_write=False)), {}, 1, "disk_speed quorum"),
        ((FIT, *[impaired(DATABASE, can_write=False)] * 2), {}, 1, "database database no_quorum"),
        ((impaired(DATABASE, can_write=True),), {}, 1, "database size"),
        ((STALLED, *[{"can_write": False}] * 2), {}, 1, "writes_stalled"),
        ((FIT, {"voter": False}), {}, 1, "learner size"),
        ((impaired(), FIT, FIT), {"leader_stays": "it is so"}, 1, "clock stays"),
        ((impaired(),), {"leader_stays": "it is alone"}, 1, "clock size"),
        ((FIT, FIT, DOWN), {}, 1, "unreachable quorum"),
        ((FIT, FIT, FIT, FIT, DOWN), {}, 1, "unreachable"),
        ((FIT, FIT, impaired(DATABASE, can_write=False)), {}, 1, "database quorum"),
        ((FIT, FIT, {"voter": False}), {}, 1, "learner quorum"),
        ((FIT, FIT, FIT), {"leader": None}, 1, "no_leader"),
        ((DOWN, FIT, FIT), {}, 1, "unreachable no_leader quorum"),
        ((DOWN, FIT, DOWN), {}, 1, "unreachable unreachable no_quorum"),
    ],
)
def test_findings_and_exit_code(zone, run, *, servers, overview, code, expected):
    zone(*servers, **overview)
    result = run(onezone, "check", "--json")
    assert (result.code, names(result)) == (code, expected)
    assert run(onezone, "check", "0", "--strict").code == (code or int(bool(expected)))


def test_each_finding_is_below_its_server_with_its_remedy(zone, run):
    zone(FIT, impaired(HOOK_SCRIPT, "lacks a\u202e.sh"), DIFFERS)
    assert run(onezone, "check").out.splitlines() == [
        "server-0 (leader): fit",
        "server-1: impaired",
        "  degraded: server-1 lacks a\\u202e.sh [hook_script]",
        f"    {HOOK_SCRIPT.remedy}",
        "server-2: fit",
        "  notice: server-2 differs in VM_RESTRICTED_ATTR [settings]",
        f"    {SETTINGS.remedy}",
        "OpenNebula: 1 problem found, 1 notice",
    ]


@pytest.mark.parametrize(("leader", "severity"), [(0, "critical"), (1, "degraded")])
def test_an_impairment_is_critical_only_on_the_leader(zone, run, leader, severity):
    zone(impaired(ADDRESS), FIT, FIT, leader=leader)
    assert f"  {severity}: server-0 is wrong [address]" in run(onezone, "check").out


def test_a_full_database_is_listed_once(zone, run):
    *_, full = zone(FIT, FIT, impaired(DATABASE, can_write=False))
    status = full.answers["one.zone.raftstatus"]
    full.answers["one.zone.raftstatus"] = status.replace("</R", "<TROUBLE>is full</TROUBLE></R")
    assert names(run(onezone, "check", "-j")) == "database quorum"


@pytest.mark.parametrize(
    ("own", "expected", "advice"),
    [
        (impaired(DATABASE, can_write=False), "database quorum", "database writable on server-2."),
        (FIT, "unreachable quorum", "server-2 runs, but is cut off"),
    ],
)
def test_a_server_that_answers_is_not_called_down(zone, run, own, expected, advice):
    *others, silent = zone(FIT, FIT, own)
    fit = [Server(at, f"server-{at}", True, at == 0, State.FIT) for at in range(2)]
    servers = (*fit, Server(2, "server-2", True, False, State.UNREACHABLE))
    for front, server in zip(others, fit, strict=True):
        front.answers["one.zone.fitness"] = overview_xml(Overview(server.name, servers))
    result = run(onezone, "check", "-j", "--endpoint", silent.endpoint)
    assert names(result) == expected
    assert advice in result.out
    assert "Start it" not in result.out


def test_a_zone_that_reports_no_fitness_is_not_called_well(zone, run):
    for front in zone(FIT, FIT, FIT):
        del front.answers["one.zone.fitness"]
    result = run(onezone, "check")
    assert (result.code, result.out) == (255, "")
    assert "may run an earlier release" in result.err


def test_the_leaders_view_counts(zone, run):
    *_, asked = zone(FIT, FIT, FIT)
    lonely = [Server(at, f"server-{at}", True, False, State.UNREACHABLE) for at in range(3)]
    asked.answers["one.zone.fitness"] = overview_xml(Overview("server-2", tuple(lonely)))
    result = run(onezone, "check", "-j")
    assert (result.code, names(result)) == (0, "")


def test_servers_that_only_their_peers_reach_are_judged_by_them(zone, run):
    """So it is through the LoadBalancer of a zone on Kubernetes."""
    *_, asked = zone(FIT, FIT, FIT)
    asked.answers["one.zone.info"] = zone_xml(asked.endpoint, [NOWHERE] * 3)
    result = run(onezone, "check", "--all", "--strict")
    assert (result.code, result.err) == (0, "")

    *_, asked = zone(DIFFERS, STALLED, FIT)
    asked.answers["one.zone.info"] = zone_xml(asked.endpoint, [NOWHERE] * 3)
    result = run(onezone, "check", "--all", "--strict", "-j")
    assert (result.code, names(result)) == (1, "settings writes_stalled")


def test_another_zone_of_the_federation_is_asked_at_its_endpoint(zone, run):
    *_, slave = zone(FIT, FIT, impaired(), number=100)
    (master,) = zone(FIT)
    master.answers["one.zone.info"] = slave.answers["one.zone.info"]
    assert names(run(onezone, "check", "100", "-j")) == "clock"
    assert slave.calls[-1] == ("one.zone.fitness", "oneadmin:secret", 100)
    result = run(onezone, "check", "101")
    assert (result.code, result.out) == (255, "")
    assert result.err.endswith("belongs to zone 100.\n")


def test_show_names_impairments_in_full_and_leaves_the_rest_as_it_was(zone, run):
    detail = "lacks " + "long/" * 60 + "register.sh"
    fronts = zone(impaired(HOOK_SCRIPT, detail, despite=("all",)), DIFFERS, FIT, leader_stays="x")
    lines = [" ".join(it.split()) for it in run(onezone, "show", "0").out.splitlines()]
    start, end = lines.index("IMPAIRMENTS"), lines.index("ZONE TEMPLATE")
    assert lines[start + 2 : end] == [
        f"server-0 hook_script degraded {detail}",
        "server-1 settings notice differs in VM_RESTRICTED_ATTR",
        "",
        "LEADERSHIP",
        "server-0 is impaired, but still leads: x",
        "An administrator lets server-0 lead despite any impairment",
        "",
    ]
    for front in fronts:
        del front.answers["one.zone.fitness"]
    before = [" ".join(it.split()) for it in run(onezone, "show", "0").out.splitlines()]
    assert before == lines[:start] + lines[end:]


@pytest.mark.parametrize("form", [(), ("--xml",), ("--json",)])
def test_show_adds_nothing_to_a_healthy_zone(zone, run, form):
    fronts = zone(FIT, FIT, FIT, auto_transfer=False)
    shown = run(onezone, "show", "0", *form).out
    for front in fronts:
        front.answers.pop("one.zone.fitness", None)
    assert run(onezone, "show", "0", *form).out == shown


@pytest.mark.parametrize(
    ("words", "refusal"),
    [
        (("--despite", "clock"), "needs a server"),
        (("0", "--despite", " ,"), "names of impairments"),
    ],
)
def test_a_leader_that_would_not_be_kept_is_not_promoted(zone, run, words, refusal):
    (front,) = zone(FIT)
    front.answers |= {"one.zone.transferleader": 0}
    result = run(onezone, "server-promote", "0", *words)
    assert (result.code, refusal in result.err) == (255, True)
    assert "one.zone.transferleader" not in [it[0] for it in front.calls]


@pytest.mark.parametrize(
    ("problem", "summary", "codes"),
    [
        (NETWORK_FULL, "1 problem found (1 not about a failover)", [0, 0, 1, 1]),
        (VM_FAILED, "no problems found, 1 notice", [0, 0, 0, 1]),
    ],
)
def test_what_concerns_no_failover_is_listed_but_fails_only_with_all(
    zone, run, problem, summary, codes
):
    zone(*[{"problems": (problem.concern("It is <so>"),)}] * 3)
    printed = run(onezone, "check").out
    assert printed.count(f"It is <so> [{problem.name}]") == 1
    assert printed.endswith(f"OpenNebula: {summary}\n")
    assert ("only with --all" in run(onezone, "check").err) == ("failover" in summary)
    flags = ("", "--strict", "--all", "--all --strict")
    assert [run(onezone, "check", *words.split()).code for words in flags] == codes
