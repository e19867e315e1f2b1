"""What the console concludes from reports, samples and row changes."""

import msgspec
import pytest
from lxml import etree

from oned.console import bundle, changed_objects
from oned.console.views import graphs, summaries, zone
from oned.fitness import impairments, problems
from oned.fitness.overview import Overview, Server, Shown, State
from oned.model.tables import series
from oned.model.tables.row_changes import RowChange
from oned.transactions.feed import Feed

NOW = 1_800_000_000


def report(oid, state="follower", *, silent=(), **changed):
    def member(number):
        progress = {"lag": 0, "last_contact_seconds": 9.0 if number in silent else 0.1}
        return {"id": number, "name": f"s{number}", "voter": True, "refused": None} | (
            progress if state == "leader" else {}
        )

    return {
        "server_id": oid,
        "name": f"s{oid}",
        "state": state,
        "term": 2,
        "commit": 9,
        "leader_id": 0,
        "staleness_seconds": None,
        "level": {},
        "database": "ok",
        "certificates": {},
        "elections": [],
        "members": [member(it) for it in range(3)],
        **changed,
    }


def test_a_former_leaders_outdated_report_does_not_make_a_second_leader():
    reports = {0: report(0, "leader", term=1), 1: report(1)}
    servers = zone.assemble(report(2, "leader", leader_id=2), reports, NOW)["servers"]
    assert [server["role"] for server in servers] == ["follower", "follower", "leader"]


TROUBLE = problems.TROUBLE.concern("s0 is odd", server="s0")


@pytest.mark.parametrize(
    ("concern", "status", "runbook"),
    [
        (problems.ARCHIVE.concern("It fails"), {}, "ArchiveFailing"),
        (problems.Concern("", "of_a_later_release", "degraded", "It is new", ""), {}, "Problem"),
        (TROUBLE, {"database": "full"}, "DatabaseTrouble"),
        (TROUBLE, {"databases_differ": "vm_pool"}, "DatabasesDiffer"),
        (TROUBLE, {"databases_differ": ""}, "FloatingIPInDoubt"),
    ],
)
def test_each_problem_of_the_list_has_its_runbook(concern, status, runbook):
    view = Overview("s0", (Server(0, "s0", True, True, State.FIT, problems=(concern,)),))
    own = report(0, "leader", fitness=msgspec.to_builtins(view), **status)
    (shown,) = zone.assemble(own, {}, NOW)["problems"]
    assert (shown["text"], shown["runbook"]) == (f"{concern.text}.", f"OneZone{runbook}")


@pytest.mark.parametrize(
    ("impairment", "critical", "notices"),
    [
        (impairments.ADDRESS, [False], 0),
        (impairments.CLOCK, [False], 0),
        (impairments.SETTINGS, [], 1),
    ],
)
def test_impairments_are_shown_from_a_followers_view(impairment, critical, notices):
    state = State.FIT if notices else State.IMPAIRED
    servers = (
        Server(0, "s0", True, True, State.FIT),
        Server(1, "s1", True, False, State.FIT),
        Server(2, "s2", True, False, state, (Shown.of(impairment.found("is <b>odd</b>")),)),
    )
    own = report(1, fitness=msgspec.to_builtins(Overview("s1", servers)))
    shown = zone.assemble(own, {0: report(0, "leader"), 2: None}, NOW)
    assert [it["fitness"]["state"] for it in shown["servers"]] == ["fit", "fit", state]
    assert [(it["is_critical"], it["text"], it["remedy"]) for it in shown["problems"]] == [
        (each, "s2 is <b>odd</b>.", impairment.remedy) for each in critical
    ]
    assert len(shown["notices"]) == notices


def test_an_election_is_dated_by_the_server_that_saw_it_first():
    def seen(age, *, is_exact):
        return [{"term": 2, "leader_id": 0, "age_seconds": age, "is_exact": is_exact}]

    restarted = report(1, elections=seen(5, is_exact=False))
    found = zone.assemble(restarted, {2: report(2, elections=seen(60, is_exact=True))}, NOW)
    assert found["elections"] == [{"term": 2, "leader": "s0", "time": NOW - 60, "is_exact": True}]


def test_a_vm_has_the_addresses_of_both_families_of_aliases_and_of_pci_nics():
    vm = etree.fromstring("""<VM><ID>1</ID><UID>0</UID><STATE>2</STATE><LCM_STATE>0</LCM_STATE>
        <TEMPLATE><NIC><IP>a</IP><IP6_GLOBAL>b</IP6_GLOBAL><IP6_LINK>x</IP6_LINK></NIC>
        <NIC_ALIAS><IP6>d</IP6></NIC_ALIAS><PCI><TYPE>NIC</TYPE><IP>c</IP></PCI><PCI/>
        </TEMPLATE></VM>""")
    assert summaries.vm_row(vm)["addresses"] == ["a", "b", "c", "d"]
    assert [it.tag for it in summaries.nics(vm)] == ["NIC", "PCI", "NIC_ALIAS"]


def test_graphs_show_rates_without_the_drop_of_a_restart():
    assert graphs.rates([(0, 0), (10, 50), (20, 5), (30, 25)]) == [(10, 5), (30, 2)]
    thinned = graphs.thinned([(time, time % 2) for time in range(2 * graphs.POINTS_MAX)])
    assert (len(thinned), {value for _, value in thinned}) == (graphs.POINTS_MAX, {0.5})


def test_the_journal_tells_when_it_has_forgotten_changes():
    followed = []
    feed = Feed(followed.append)
    changes = changed_objects.Journal(feed)
    with changes.following():
        feed.applied([RowChange("vm_log", series.key(7, 3), None, {})])
        assert changes.since("vm_pool", 0) == {7}
        feed.applied(
            [RowChange("vm_pool", 10 + it, None, {}) for it in range(changed_objects.KEPT)]
        )
        assert changes.since("vm_pool", 0) is None
        assert len(changes.since("vm_pool", 1)) == changed_objects.KEPT
    assert followed[-1] == frozenset()


def test_modules_are_joined_after_those_that_they_import():
    sources = {
        "main.js": 'import { page } from "./pages/a.js";\npage();',
        "pages/a.js": 'import { live } from "../early.js";\nexport function page() {}',
        "early.js": "export const live = 1;",
    }
    assert bundle.join(sources, apart=["early.js"]).splitlines() == [
        'import * as early_js from "./early.js";',
        *("const pages_a_js = (() => {", "const { live } = early_js;", "function page() {}"),
        *("return { page };", "})();"),
        *("const main_js = (() => {", "const { page } = pages_a_js;", "page();"),
        *("return {  };", "})();"),
    ]


@pytest.mark.parametrize("line", ["export let changing = 1;", 'import all from "./a.js";'])
def test_a_module_that_would_change_its_meaning_is_not_joined(line):
    with pytest.raises(ValueError, match=r"main\.js cannot be joined"):
        bundle.join({"main.js": line}, apart=[])
