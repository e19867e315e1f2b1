"""Calls and the leader's loops do little or nothing for the hosts and VMs that they do not need."""

from contextlib import closing
from dataclasses import replace

import pytest

from oned.api import listings
from oned.api.listings import chunk
from oned.model.calls.failures import Failure
from oned.model.calls.slices import Paced
from oned.model.calls.template_argument import TemplateArgument
from oned.model.pools.reference_sets import REFERENCES, Reference
from oned.resources import datastores
from oned.resources.datastores import Datastore, measurements
from oned.resources.hosts.model import ERROR, MONITORED, Capacity, Host
from oned.resources.vms.lifecycle.placements import PLACEMENTS, Placement
from oned.resources.vms.methods import display
from oned.resources.vms.model import HistoryRecord, Vm
from oned.resources.vms.scheduler import choice
from oned.template import Template
from tests.oned.resources.support import storage_zone
from tests.oned.resources.support.decisions import METHODS, ONEADMIN, Known, new_call

COUNT = 1000
SIZE = "CPU=1 MEMORY=1"


class Large(Known):
    """A running VM on each host."""

    def __init__(self) -> None:
        super().__init__()
        for oid in range(COUNT):
            vm = Vm(oid=oid, name="vm", stime=1, state=3, lcm_state=3, spec=Template.parse(SIZE))
            place = {"hid": oid, "hostname": f"h{oid}", "cid": 0, "ds_id": 0}
            vm.record = HistoryRecord(oid=oid, stime=1, vm_mad="dummy", tm_mad="ssh", **place)
            home = Placement(oid, 1, "home", oid, "", 0, "dummy", 0, "ssh", 1, 1, 0, 0)
            self.write(
                [
                    self.host(oid).insert(),
                    REFERENCES.insert(Reference("CLUSTER/HOSTS", 0, oid)),
                    vm.insert(),
                    display.SHORT_FORMS.insert((oid, display.short(vm))),
                    PLACEMENTS.insert(home),
                ]
            )

    @staticmethod
    def host(oid, **changes) -> Host:
        drivers = {"im_mad": "dummy", "vm_mad": "dummy"}
        usual = Host(oid=oid, name=f"h{oid}", **drivers, cluster_id=0, cluster="default", vms={oid})
        return replace(usual, **{"state": MONITORED, **changes})

    def steps(self, work) -> int:
        """Count the steps that SQLite executes."""
        steps = []
        self._connection.set_progress_handler(lambda: steps.append(1), 1)
        work()
        self._connection.set_progress_handler(None, 1)
        return len(steps)

    def forbid_searching_bodies(self) -> None:
        self._connection.create_function("like", 2, lambda *_: pytest.fail("a body was searched"))

    def shared_datastore(self) -> Datastore:
        given = TemplateArgument.parse("NAME=nfs TYPE=SYSTEM_DS TM_MAD=shared")
        return Datastore.load(self, self(ONEADMIN, "one.datastore.allocate", given, 0))


@pytest.fixture
def zone():
    with closing(Large()) as made:
        yield made


@pytest.fixture
def parsed_hosts(monkeypatch):
    parsed, parse = [], Host.parse
    monkeypatch.setattr(Host, "parse", lambda body: parsed.append(body) or parse(body))
    return parsed


def test_the_host_for_a_datastore_is_found_without_parsing_all(zone, parsed_hosts):
    store = zone.shared_datastore()
    assert zone.decide(datastores.target, store).host == "dummy-storage"
    assert not parsed_hosts
    changes = {500: {"cluster_id": 100}, 600: {"state": ERROR}, 700: {}, 800: {}}
    zone.write([zone.host(oid, vm_mad="kvm", **it).update() for oid, it in changes.items()])
    chosen = [zone.decide(datastores.target, store, turn).host for turn in range(3)]
    assert chosen == ["h700", "h800", "h700"]


def test_recording_orphans_reads_only_their_vms(zone):
    store = zone.shared_datastore()
    assert zone.decide(measurements.query, store)["vms"] == list(range(COUNT))
    result = {"outcome": "done", "orphans": ["7", "007", "5000", "9" * 5000]}
    assert zone.steps(lambda: zone.decide(measurements.record, store.oid, result)) < COUNT
    assert Datastore.load(zone, store.oid).template.get("ORPHANS").startswith("007, 5000, 999")


def test_changing_a_datastore_searches_no_unrelated_vm(zone):
    unused = zone.shared_datastore()
    storage_zone.configure(storage_zone.prepared(zone), "TM_MAD=shared")
    storage_zone.ready(zone)
    zone.forbid_searching_bodies()
    zone(ONEADMIN, "one.datastore.delete", unused.oid)
    storage_zone.configure(zone, "TM_MAD=ssh IMAGES_MOVED=YES")
    with pytest.raises(Failure, match="has the disks of 1000 or more VMs"):
        zone(ONEADMIN, "one.datastore.delete", 0)


def test_the_headroom_of_a_cluster_is_computed_in_slices(zone, parsed_hosts):
    parsed_at_pauses = [0]

    class Pausing:
        def result(self, call, _key, work, **_):
            for _ in (paced := Paced(work(call))):
                parsed_at_pauses.append(len(parsed_hosts))
            return paced.result

    call = new_call(zone, ONEADMIN)
    call.long_work = Pausing()
    answer = METHODS.get("one.cluster.ha").handler(call, 0)
    assert answer.count("<WITHOUT_ROOM>1<") == COUNT
    assert parsed_at_pauses[1] < 50
    assert parsed_at_pauses.count(COUNT) > 20


@pytest.mark.parametrize("order", ["ASC", "DESC"])
@pytest.mark.parametrize("verb", ["info", "infoextended"])
def test_the_offset_of_a_long_page_is_counted_once(zone, monkeypatch, order, verb):
    monkeypatch.setattr(listings, "chunk", lambda rows, *_: chunk(rows, 1))
    caller = replace(ONEADMIN, list_order=order)

    def listed(start, end) -> str:
        listing = zone(caller, f"one.vmpool.{verb}", -2, start, end, -2, "")
        return "".join(listings.read(listing, zone))

    assert listed(900, -3) == (listed(900, 902) if order == "ASC" else listed(97, 99))
    once = zone(caller, f"one.vmpool.{verb}", -2, 900, -3, -2, "").chosen.objects()
    counting = zone.steps(lambda: zone.rows(*once))
    assert zone.steps(lambda: listed(900, -3)) < 1.2 * counting


def test_full_hosts_are_examined_only_if_no_other_fits():
    examined = []
    request = choice.Request(
        Capacity(100, 100, 0),
        None,
        accepts_host=lambda _: True,
        has_port_on=lambda _: True,
        may_use_host=lambda oid: examined.append(oid) or True,
        may_use_datastore=lambda _: True,
    )
    stores = [choice.DatastoreOffer(0, frozenset({0}), True)]
    free = [Capacity(99, 100, 0), Capacity(100, 99, 0)] * 500 + [Capacity(100, 100, 0)]
    hosts = [choice.HostOffer(oid, 0, it, 0) for oid, it in enumerate(free)]
    assert choice.choose(request, hosts, stores).host == COUNT
    assert examined == [COUNT]
    with pytest.raises(choice.NoPlacement, match=r"CPU on hosts: 0,2,.*MEMORY on hosts: 1,3,"):
        choice.choose(request, hosts[:-1], stores)
