"""What is checked on which host, how answers are compared, and what is stored."""

import pytest

from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.checks import comparison, needs, plans
from oned.resources.datastores import Datastore
from oned.resources.hosts import findings, reports
from oned.resources.hosts.findings import FINDINGS, Findings
from oned.resources.hosts.model import Host
from oned.resources.networks.model import Network
from tests.oned.resources.support.decisions import ONEADMIN, new_call

SPACE = {"total_mb": 9, "used_mb": 0, "free_mb": 9}
REPORT = {"total_cpu": 100, "total_memory_kb": 1, "space": SPACE, "attributes": {}}
REPORT |= {"domains": {}, "directories": [], "problems": [], "warnings": ["low"]}


class Zone:
    def __init__(self, known, hosts):
        self.known, self.planner = known, plans.Planner()
        self.hosts = [self.add_host(oid) for oid in range(hosts)]

    def add_host(self, oid, cluster=0):
        host = Host(
            oid=oid, name=f"h{oid}", im_mad="kvm", vm_mad="kvm", cluster_id=cluster, cluster=""
        )
        host.share["TOTAL_CPU"] = 100
        self.planner.put_host(oid, host)
        return host

    def add_network(self, text, cluster=-1):
        oid = self.known(ONEADMIN, "one.vn.allocate", TemplateArgument.parse(text), cluster)
        self.planner.put_network(oid, needs.of_network(Network.load(self.known, oid)))

    def add_datastore(self, text):
        oid = self.known(ONEADMIN, "one.datastore.allocate", TemplateArgument.parse(text), -1)
        self.planner.put_datastore(oid, needs.of_datastore(Datastore.load(self.known, oid)))

    def plan(self, oid=0):
        return self.planner.plan(new_call(self.known, ONEADMIN), oid)

    def bases(self):
        return [self.plan(oid).basis for oid in range(len(self.hosts))]


def test_a_new_host_concerns_only_its_neighbours(known):
    zone = Zone(known, 1250)
    assert [it.oid for it in zone.plan().peers] == [1, 1249, 2, 1248]
    assert zone.plan().skipped == ("migration to 1245 more hosts of its cluster",)
    before = zone.bases()
    zone.add_host(1250)
    zone.add_host(1251, cluster=100)
    assert [oid for oid, it in enumerate(zone.bases()) if it != before[oid]] == [0, 1, 1248, 1249]


def test_a_single_host_needs_no_migration_or_fence_device(known):
    known(ONEADMIN, "one.cluster.update", 0, TemplateArgument.parse("HA_POLICY=RESTART"), 1)
    zone = Zone(known, 1)
    assert (zone.plan().subjects["logins"], list(comparison.fencing(zone.plan()))) == ({}, [])
    zone.add_host(1)
    assert "has no fence device" in next(comparison.fencing(zone.plan()))


def test_only_a_new_kind_of_network_causes_checks(known):
    zone = Zone(known, 2)
    zone.add_network("NAME=a VN_MAD=802.1Q PHYDEV=eth1 VLAN_ID=5")
    before = zone.bases()
    zone.add_network("NAME=b VN_MAD=802.1Q PHYDEV=eth1 VLAN_ID=6")
    cluster = known(ONEADMIN, "one.cluster.allocate", "other")
    zone.add_network("NAME=c VN_MAD=ovswitch", cluster)
    assert zone.bases() == before
    assert [it["uplink"]["name"] for it in zone.plan().subjects["networks"]] == ["eth1.5", "eth1.6"]
    zone.add_network("NAME=d VN_MAD=802.1Q PHYDEV=eth2 VLAN_ID=7")
    assert zone.bases() != before


def test_a_host_needs_only_its_part_of_each_datastore(known):
    zone = Zone(known, 1)
    zone.add_datastore("NAME=a DS_MAD=fs TM_MAD=ssh BRIDGE_LIST=nas")
    zone.add_datastore("NAME=b DS_MAD=dummy TM_MAD=dummy")
    zone.add_datastore("NAME=c DS_MAD=ceph TM_MAD=ceph")
    zone.add_datastore("NAME=d TYPE=BACKUP_DS DS_MAD=rsync RSYNC_HOST=vault RSYNC_USER=oneadmin")
    subjects = zone.plan().subjects
    assert [(it["id"], it["directory"], it["programs"]) for it in subjects["datastores"]] == [
        (102, "", []),
        (103, "", ["rsync"]),
    ]
    assert subjects["logins"] == {"nas": "Datastore 100", "vault": "Datastore 103"}
    (served,) = zone.planner.plan_storage_host("nas").subjects["datastores"]
    assert served["directory"].endswith("/100")
    assert zone.planner.plan_storage_host("elsewhere") is None


@pytest.mark.parametrize(
    ("began", "ended", "side"),
    [(100, 140, ""), (96, 97, ""), (144, 145, ""), (80, 81, "behind"), (160, 161, "ahead of")],
)
def test_a_slow_answer_is_no_wrong_clock(began, ended, side):
    found = list(comparison.clock({"began": began, "ended": ended}, 100, 140))
    assert [f"seconds {side} the leader" in it for it in found] == [True] * bool(side)


@pytest.mark.parametrize(
    ("own", "later", "other", "is_named"),
    [
        ((5, True), 5, (5, True), False),
        ((5, True), 9, (7, True), False),  # it changed during the check
        ((5, False), 5, (5, True), False),  # the file server itself
        ((5, True), 5, (7, False), False),  # the other host lacks the mount
        ((5, True), 6, (7, True), True),
        ((0, False), 0, (0, False), True),
    ],
)
def test_sharing(own, later, other, is_named):
    def stamps(number, is_mounted):
        return {"stamps": {"/d": {"number": number, "is_mounted": is_mounted}}, "findings": []}

    again = stamps(later, own[1])["stamps"]
    assert len(list(comparison.sharing(stamps(*own), {"b": stamps(*other)}, again))) == is_named


def test_findings_outlast_reports_but_not_their_host(known):
    oid = known(ONEADMIN, "one.host.allocate", "node", "kvm", "kvm", -1)
    found = Findings("basis", ("low", *(f"{it:0500}" for it in range(20))))
    known.decide(findings.record, oid, found, ["low"])
    known.decide(reports.record, oid, {**REPORT, "warnings": []})
    lines = Host.load(known, oid).template.get("WARNING").splitlines()
    assert (lines[0], lines[-1][:25]) == ("0" * 500, "There are 4 more findings")
    findings.record(call := new_call(known, ONEADMIN), oid, found, ["low"])
    assert not call.changes
    known(ONEADMIN, "one.host.delete", oid)
    assert not FINDINGS.find(known)


def test_dummy_and_offline_hosts_are_not_contacted(known):
    oid = known(ONEADMIN, "one.host.allocate", "node", "dummy", "dummy", -1)
    assert "<FINDINGS></FINDINGS>" in known(ONEADMIN, "one.host.check", -1, "node")
    known(ONEADMIN, "one.host.status", oid, 2)
    with pytest.raises(Failure, match="is offline"):
        known(ONEADMIN, "one.host.check", oid, "")
