"""Requirements, their cost, and VNC ports."""

from dataclasses import replace
from fnmatch import fnmatchcase

import pytest
from hypothesis import given
from hypothesis import strategies as st

from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.model.observed import Observed
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import MONITORED, Host
from oned.resources.vms.attributes.requirements.patterns import Budget, Pattern
from oned.resources.vms.capacity import vnc_ports
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import scheduling
from oned.resources.vms.scheduler.backlog import Backlog
from tests.oned.resources.support.decisions import ONEADMIN, new_call


def matches(pattern, text, steps=10_000):
    return Pattern(pattern).matches(text, Budget(steps))


@given(
    st.lists(st.sampled_from(["a", "b", "*", "?", "[ab]", "[!a]", "[a-c]"]), max_size=6),
    st.text("abc", max_size=6),
)
def test_patterns_match_as_in_the_standard_library(parts, text):
    assert matches("".join(parts), text) == fnmatchcase(text, "".join(parts))


@pytest.mark.parametrize(
    ("pattern", "accepted", "refused"),
    [
        ("[^a]", "b", "a"),
        ("[]a]", "]", "b"),
        ("[a-]", "-", "b"),
        ("n[[:digit:]x]", "n7", "nd"),
        (r"a\*", "a*", "ab"),
        ("[a*", "[ab", "ab"),
        ("ab*ba", "abba", "aba"),
        ("*a?c*", "aaxcc", "acx"),
    ],
)
def test_pattern_syntax(pattern, accepted, refused):
    assert (matches(pattern, accepted), matches(pattern, refused)) == (True, False)


def test_long_patterns_cost_about_their_length():
    for pattern in ("[ -\ufffd]" * 810, "[" * 4000, "*a" * 1900):
        assert not matches(pattern, "node-a", steps=len(pattern) + 100)


def test_owners_get_equal_time_and_save_none_up():
    backlog, order = Backlog(), []
    for oid in range(100):
        backlog.add(2, oid)
    for step in range(57):
        if step == 50:
            for oid in range(100, 200):
                backlog.add(3, oid)
        uid, oid = backlog.pop()
        backlog.charge(uid, 1.0 if uid == 2 else 0.5)
        order.append(oid)
    assert order == [*range(50), 100, 101, 50, 102, 103, 51, 104]


@pytest.fixture
def offers(known):
    """Two hosts; the second one is less busy, and in a cluster of its own."""
    made, known.observed = scheduling.Offers(), Observed()
    cluster = known(ONEADMIN, "one.cluster.allocate", "east")
    known(ONEADMIN, "one.cluster.update", cluster, TemplateArgument.parse("HALL=east"), 1)
    known(ONEADMIN, "one.cluster.adddatastore", cluster, 0)
    for cid, used in ((0, 700), (cluster, 100)):
        host = Host.load(known, known(ONEADMIN, "one.host.allocate", f"h{cid}", "kvm", "kvm", cid))
        host.state = MONITORED
        host.share.update(MAX_CPU=800, MAX_MEM=2**30)
        host.template.set("NOTE", "a" * 2000)
        known.write([host.update()])
        made.put_host(host.oid, host)
        totals = {"total_cpu": 800, "total_memory_kb": 800}
        known.observed.hosts[host.oid] = 1, {**totals, "used_cpu": used, "used_memory_kb": used}
    made.put_datastore(0, Datastore.load(known, 0))
    return made


def create(known, text):
    return known(
        ONEADMIN, "one.vm.allocate", TemplateArgument.parse(f"CPU=0.01 MEMORY=16 {text}"), False
    )


def place(known, offers, text):
    oid = create(known, text)
    known.decide(scheduling.carry_out, oid, known.decide(scheduling.plan, oid, offers))
    return Vm.load(known, oid)


def requires(expression, name="SCHED_REQUIREMENTS"):
    return '{}="{}"'.format(name, expression.replace('"', '\\"'))


@pytest.mark.parametrize(
    "expression",
    [
        "FREE_CPU > 600 & FREE_MEMORY = 700",
        "USED_CPU < 200 & USED_MEMORY < 200",
        '"MONITORING/CAPACITY/FREE_CPU" = 700',
        '"/HOST/MONITORING/CAPACITY/USED_CPU" != 700',
        "HALL = east",
        '"CLUSTER_TEMPLATE/HALL" = "e*"',
        '"/HOST/CLUSTER_TEMPLATE/HALL" != west',
        "ID = 0 | ID = 1 & !(NAME = h0)",
    ],
)
def test_requirements_see_monitoring_and_the_cluster(known, offers, expression):
    assert place(known, offers, requires(expression)).current_history.hid == 1


def test_datastore_requirements(known, offers):
    expression = '"CLUSTERS/ID" @> 100 & NAME = "s[xy]s*" & "/DATASTORE/TYPE" = 1'
    assert (
        place(known, offers, requires(expression, "SCHED_DS_REQUIREMENTS")).current_history.ds_id
        == 0
    )
    with pytest.raises(Failure, match="No system datastore meets"):
        place(known, offers, requires(f"!({expression})", "SCHED_DS_REQUIREMENTS"))


def test_the_cost_of_requirements_is_sliced_and_bounded(known, offers, monkeypatch):
    with pytest.raises(Failure, match="Error in SCHED_REQUIREMENTS: it takes more than"):
        place(known, offers, requires(f'NOTE = "*{"?" * 1000}b"'))
    oid = create(known, requires('NOTE = "*??b"'))
    screening = scheduling.screen(new_call(known, ONEADMIN), oid, offers)
    assert len(list(screening.slices)) == len(offers.hosts)
    monkeypatch.setattr("oned.resources.vms.scheduler.scoring.STEPS_MAX", 10_000)
    with pytest.raises(Failure, match="10000 for all"):
        known.decide(scheduling.plan, oid, offers)


def test_the_search_for_a_port_passes_taken_and_reserved_ones(known, offers):
    ports = replace(known.config.vnc_ports, reserved=(range(5980, 9100),))
    known.config = replace(known.config, vnc_ports=ports)
    for port in range(5940, 5980):
        assert place(known, offers, f"GRAPHICS=[TYPE=VNC,PORT={port}]").current_history.hid == 0
    assert vnc_ports.port_of(place(known, offers, "GRAPHICS=[TYPE=VNC]")) == 9101
    with pytest.raises(Failure, match="port 6000 is reserved"):
        place(known, offers, "GRAPHICS=[TYPE=VNC,PORT=6000]")


def test_a_vm_with_a_fixed_port_goes_where_it_is_free(known, offers):
    text = "GRAPHICS=[TYPE=VNC,PORT=7000]"
    assert [place(known, offers, text).current_history.hid for _ in range(2)] == [0, 1]
    with pytest.raises(Failure, match="already assigned"):
        place(known, offers, text)


def batch_hosts(known, offers, texts):
    """Plan and deploy one batch, and return the hosts of the VMs that it took."""
    ids = [create(known, text) for text in texts]
    call = new_call(known, ONEADMIN)
    batch = scheduling.Batch(offers, scheduling.screen(call, ids[0], offers))
    for oid in ids:
        if batch.is_full or not batch.add(call, oid):
            break
    known.decide(scheduling.carry_out_all, batch.placements)
    return [vm.record.hid for vm in Vm.load_all(known, ids) if vm.record]


@pytest.mark.parametrize(
    ("texts", "hosts"),
    [
        ([""] * 20, [0, 1] * 8),
        ([f'A="{"a" * 140_000}"'] * 3, [0, 1]),
        ([requires("RUNNING_VMS < 1")] * 3, [0, 1]),
        (["GRAPHICS=[TYPE=VNC,PORT=7000]"] * 3, [0, 1]),
        (["", requires("ID = 0")], [0]),
    ],
    ids=["full", "large", "changed host", "same port", "other requirements"],
)
def test_a_batch_ends_where_its_plan_would_go_wrong(known, offers, texts, hosts):
    assert batch_hosts(known, offers, texts) == hosts


def test_a_batch_does_not_overbook(known, offers):
    offers.put_host(1, None)
    host = offers.hosts[0]
    host.share.update(MAX_CPU=3)
    offers.put_host(0, host)
    assert batch_hosts(known, offers, [""] * 5) == [0, 0, 0]
    assert Host.load(known, 0).share["CPU_USAGE"] == 3


def test_vms_of_a_batch_get_different_ports(known, offers):
    ports = replace(known.config.vnc_ports, reserved=(range(5900, 6000),))
    known.config = replace(known.config, vnc_ports=ports)
    offers.put_host(1, None)
    batch_hosts(known, offers, ["GRAPHICS=[TYPE=VNC]"] * 3)
    assert [vnc_ports.port_of(vm) for vm in Vm.load_all(known, range(3))] == [6000, 6001, 6002]
