"""The forecast of a host's failure agrees with what fencing and evacuation then do."""

import pytest

from oned.model.calls.slices import at_once
from oned.resources.datastores import Datastore
from oned.resources.hosts import findings
from oned.resources.hosts.model import Host
from oned.resources.reactions.fencing.forecast import HostFailure
from oned.resources.vms.scheduler.offers import Offers
from tests.oned.resources.support.decisions import ONEADMIN, new_call
from tests.oned.resources.support.fencing_zone import CEPH, LOCAL, SHARED, A, B, C, Zone, parse
from tests.oned.resources.support.scheduling_zone import restart_all

UEFI = "OS=[FIRMWARE=UEFI]"


@pytest.fixture
def zone(known):
    zone = Zone(known)
    with known.draft() as draft:
        for oid in (A, B, C):
            draft.edit(Host, oid).share.update(MAX_CPU=400, MAX_MEM=2**30, FREE_DISK=1000)
    return zone


def offers_of(zone):
    offers = Offers()
    for oid in (A, B, C):
        offers.put_host(oid, Host.load(zone.known, oid))
    offers.put_datastore(LOCAL, Datastore.load(zone.known, LOCAL))
    return offers


def predict(zone):
    hosts = [Host.load(zone.known, oid) for oid in (A, B, C)]
    failure = HostFailure(new_call(zone.known, ONEADMIN), hosts[A], hosts, offers_of(zone))
    return at_once(failure.predict(hosts[A].vms))


def verified_causes(zone):
    """Predict, let the host fail, and check that just the predicted VMs leave it."""
    outlooks = predict(zone)
    zone.lose()
    zone.advance()
    zone.run()
    restart_all(zone, lambda: offers_of(zone), A)
    for oid, outlook in outlooks.items():
        back = "PENDING" if outlook.is_recreated else "RUNNING"
        assert zone.where(oid)[0] == ("UNKNOWN" if outlook.obstacles else back), outlook
    return [" ".join(outlook.obstacles) for outlook in outlooks.values()]


def test_policy_storage_and_requirements(zone):
    cases = [
        ("", SHARED, ""),
        ("HA_POLICY=NONE", LOCAL, "policy storage"),
        ("", LOCAL, "storage"),
        ("HA_POLICY=RECREATE", LOCAL, ""),
        (UEFI, CEPH, "storage"),
        (UEFI, SHARED, ""),
        ('SCHED_REQUIREMENTS="ID = 0"', SHARED, "placement"),
    ]
    for text, datastore, _ in cases:
        zone.deploy(text, datastore)
    zone.call("vm.action", "poweroff", zone.deploy())
    zone.run()
    assert verified_causes(zone) == [causes for *_, causes in cases]


def test_vms_compete_for_capacity(zone):
    for cpu in (3, 3, 3, 1):
        zone.deploy(cpu=cpu)
    assert verified_causes(zone) == ["", "", "placement", ""]


def test_another_host_needs_the_cpu_model(zone):
    zone.deploy("CPU_MODEL=[MODEL=Broadwell]")
    for oid in (B, C):
        zone.call("host.update", oid, parse('KVM_CPU_MODELS="Nehalem"'), 1)
    assert verified_causes(zone) == ["placement"]


@pytest.mark.parametrize(("rule", "last"), [("AFFINED", ""), ("ANTI_AFFINED", "placement")])
def test_affinity_counts_the_vms_that_were_placed_before(zone, rule, last):
    group = zone.call("vmgroup.allocate", parse(f"NAME=g ROLE=[NAME=r, POLICY={rule}]"))
    zone.call("vmgroup.chmod", group, 1, 1, 0, 1, 0, 0, 1, 0, 0)
    for _ in range(3):
        zone.deploy(f"VMGROUP=[VMGROUP_ID={group}, ROLE=r]")
    assert verified_causes(zone) == ["", "", last]


def test_without_a_device_the_blocklist_saves_only_vms_on_ceph(zone):
    zone.update("host", 'FENCE_AGENT=""')
    zone.deploy(datastore=CEPH)
    zone.deploy()
    assert all("fencing" in outlook.obstacles for outlook in predict(zone).values())
    zone.update("cluster", "HA_BLOCKLIST=YES")
    assert verified_causes(zone) == ["", "fencing"]


def test_a_failed_check_or_a_lone_host_is_an_obstacle(zone):
    vm = zone.deploy()
    zone.known.decide(findings.record, A, findings.Findings(on_request=("No answer",)), [])
    assert "last check" in predict(zone)[vm].obstacles["fencing"]
    for oid in (B, C):
        zone.call("host.status", oid, 2)
    assert "No other host" in predict(zone)[vm].obstacles["fencing"]
