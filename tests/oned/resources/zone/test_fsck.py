"""fsck finds faults that are written into the tables, and its repairs undo them."""

import pytest

from oned import fsck
from oned.model.calls.failures import Failure
from oned.model.tables import repairs
from oned.storage import tables
from tests.oned.resources.support.busy_zone import DONE, HELD, WEB, Zone
from tests.oned.resources.support.scheduling_zone import parse


def edit(table, oid, old, new):
    key = {"user_quotas": "user_oid", "group_quotas": "group_oid"}.get(table, "oid")
    return f"UPDATE {table} SET body = replace(body, '{old}', '{new}') WHERE {key} = {oid}"


def unlist(relation, owner, member):
    where = f"relation = '{relation}' AND owner_id = {owner} AND member_id = {member}"
    return f"DELETE FROM object_references WHERE {where}"


def add(table, *row):
    return f"INSERT INTO {table} VALUES {row}"


FEWER_VMS = edit("user_quotas", 2, ">VMS</METRIC><AMOUNT>3<", ">VMS</METRIC><AMOUNT>1<")
MORE_CPU = edit("host_pool", 0, "<CPU_USAGE>100<", "<CPU_USAGE>300<")
LOST_LEASE = f"DELETE FROM leases WHERE vm_id = {HELD}"

REVERSIBLE = {
    "image 0 lacks VM 0 in VMS": unlist("IMAGE/VMS", 0, WEB),
    "image 1 lists VM 2 in VMS": add("object_references", "IMAGE/VMS", 1, DONE),
    "image 0 has STATE 1 instead of 2": edit("image_pool", 0, "STATE>2<", "STATE>1<"),
    "image 1 lists image 0 in CLONES": edit("image_pool", 1, "<CLONES>", "<CLONES><ID>0</ID>"),
    "CLONING_OPS of image 1": edit("image_pool", 1, "<CLONING_OPS>0", "<CLONING_OPS>2"),
    'image 1 has DATASTORE "old"': edit("image_pool", 1, "<DATASTORE>default", "<DATASTORE>old"),
    "image 1 wrongly has app 4": edit("image_pool", 1, "<APP_CLONES>", "<APP_CLONES><ID>4</ID>"),
    "image 1 names image 9": edit("image_pool", 1, "<CLONING_ID>-1", "<CLONING_ID>9"),
    "datastore 1 lacks image 1": unlist("DATASTORE/IMAGES", 1, 1),
    "datastore 1 names cluster 7": edit("datastore_pool", 1, "<CLUSTERS>", "<CLUSTERS><ID>7</ID>"),
    "cluster 0 lacks host 2": unlist("CLUSTER/HOSTS", 0, 2),
    "cluster 0 lacks network 1": unlist("CLUSTER/VNETS", 0, 1),
    "cluster 0 lists datastore 9": edit(
        "cluster_pool", 0, "<DATASTORES>", "<DATASTORES><ID>9</ID>"
    ),
    "host 1 names cluster 5": edit("host_pool", 1, "<CLUSTER_ID>0", "<CLUSTER_ID>5"),
    "group 1 lacks user 2": unlist("GROUP/USERS", 1, 2),
    "group 1 has user 8 in ADMINS": edit("group_pool", 1, "<ADMINS>", "<ADMINS><ID>8</ID>"),
    "user 2 lacks its primary group 1": edit("user_pool", 2, "<GROUPS><ID>1</ID>", "<GROUPS>"),
    "VDC 0 lists group 9": add("object_references", "VDC/GROUPS", 0, 9),
    "marketplace 0 lists app 3": add("object_references", "MARKETPLACE/MARKETPLACEAPPS", 0, 3),
    "virtual router 0 lacks VM 3": edit("vrouter_pool", 0, "<VMS><ID>3</ID>", "<VMS>"),
    "vrouter_ports lacks NIC 0 of virtual router 0": "DELETE FROM vrouter_ports WHERE vm = 3",
    "user 2 has quota usage VMS_USED 1 instead of 3": FEWER_VMS,
    "group 1 has quota usage CPU_USED 9.5 instead of 2.5": edit(
        "group_quotas", 1, ">2.5<", ">9.5<"
    ),
    "LEASES_USED of network 0 0 instead of 6": "DELETE FROM quota_usage WHERE item = 'NETWORK'",
    "RVMS_USED of image 1 4 instead of 0": add("quota_usage", "user_quotas", 2, "IMAGE", 1, 4),
    "SIZE_USED of datastore 1 0 instead of 20": "DELETE FROM user_quotas",
    "the quotas of group 1 are unreadable": edit("group_quotas", 1, "</QUOTAS>", ""),
    "quota_usage has a row of user 7": add("quota_usage", "user_quotas", 7, "IMAGE", 1, 4),
    "leases lacks the lease of VM 1 on address 1": LOST_LEASE,
    "leases has the lease of VM 2": add("leases", 0, 0, 12, DONE),
    "instead of the lease of VM 0": "UPDATE leases SET vm_id = 2 WHERE vm_id = 0",
    "leases lacks the lease of network 2": "DELETE FROM leases WHERE address_index = 3",
    "leases lacks the lease of virtual router 0": "DELETE FROM leases WHERE address_index = 4",
    "hold on address 3 of range 7": add("leases", 0, 7, 3, -1),
    "shared_leases has 3 leases of VM 0": "UPDATE shared_leases SET nics = 3",
    "lease_gaps lacks the gap 6": "DELETE FROM lease_gaps",
    "lease_cursors has the cursor of range 0 in network 8": add("lease_cursors", 8, 0, 1),
    "reservations lacks reservation 2": "DELETE FROM reservations",
    "vlan_claims lacks VLAN ID 2 of network 0": "DELETE FROM vlan_claims",
    "vlan_claims has VLAN ID 77 of network 9": add("vlan_claims", 9, 77),
    "host 0 has CPU_USAGE 300 instead of 100": MORE_CPU,
    "host 0 has MEM_USAGE 0 instead": edit("host_pool", 0, "<MEM_USAGE>65536", "<MEM_USAGE>0"),
    "host 1 has DISK_USAGE 50 instead": edit("host_pool", 1, "<DISK_USAGE>0", "<DISK_USAGE>50"),
    "host 0 lacks VM 0": edit("host_pool", 0, "<VMS><ID>0</ID>", "<VMS>"),
    "host 1 lists VM 2": edit("host_pool", 1, "<VMS>", "<VMS><ID>2</ID>"),
    "host 2 has RUNNING_VMS 4": edit("host_pool", 2, "<RUNNING_VMS>0", "<RUNNING_VMS>4"),
    "host_bookings has the booking {} of VM 1": add("host_bookings", 0, HELD, "{}"),
    "firewall_ports has a placement of VM 0 on host 1": add("firewall_ports", WEB, 1, "{}", 1),
    "host_addresses has a row of host 9": add("host_addresses", 9, "10.0.0.9"),
    "VM 0 has booked CPU 5": "UPDATE placements SET cpu = 5",
    "VM 2 is DONE, but has a placement": add(
        "placements", DONE, 2, "home", 1, "kvm-b", 0, "kvm", 0, "local", 100, 64, 1, 0, "", "", ""
    ),
    "lacks VNC port 5900 of host 0": "DELETE FROM system_attributes WHERE name LIKE 'VNC%'",
    "has VNC port 5902 of host 1 for VM 2": add("system_attributes", "VNC_PORT_1_5902", "2"),
    "VM 0 shows VNC port 6000": edit("vm_pool", WEB, "[5900]", "[6000]"),
    "the counter of vm_pool is 1": (
        "UPDATE pool_control SET last_oid = 1 WHERE tablename = 'vm_pool'"
    ),
    "counter of image_pool is missing": "DELETE FROM pool_control WHERE tablename = 'image_pool'",
    "the counter of vm_log is 0": "UPDATE pool_control SET last_oid = 0 WHERE tablename = 'vm_log'",
    'VM 1 has STATE "2", but "6" in column state': "UPDATE vm_pool SET state = 6 WHERE oid = 1",
    "image 1 has PERMISSIONS/OTHER_U": "UPDATE image_pool SET other_u = 1 WHERE oid = 1",
    "the body of template 0 has ID 5": edit("template_pool", 0, "<ID>0<", "<ID>5<"),
    'VM 1 has UNAME "bob" instead of "alice"': edit("vm_pool", HELD, ">alice<", ">bob<"),
    "the form of VM 2 in lists": f"DELETE FROM vm_short_forms WHERE oid = {DONE}",
    "the form of VM 1 in lists": edit("vm_short_forms", HELD, "<STATE>2<", "<STATE>1<"),
    "vm_history has a row of VM 8": add("vm_history", 8 << 32, "<HISTORY/>"),
    "record 0 of VM 0 is missing from accounting": "DELETE FROM vm_accounting WHERE vm = 0",
    "secgroup_vms lacks VM 0 in security group 0": "DELETE FROM secgroup_vms",
    "vmgroup_members has VM 0 in role web": "UPDATE vmgroup_members SET host_id = 2",
    "VM 0 lacks its scheduled action 0": edit("vm_pool", WEB, "ACTIONS><ID>0</ID>", "ACTIONS>"),
    "VM 1 lists the missing backup image 6": edit(
        "vm_pool", HELD, "<BACKUP_IDS/>", "<BACKUP_IDS><ID>6</ID></BACKUP_IDS>"
    ),
    "vm_backups has a row of VM 9": add("vm_backups", 9, 1, 0, -1, 0, 0, -1, -1, "", 0),
    "the open order vm-9 is for VM 9": add("open_orders", "vm-9", '{"kind": "VM", "oid": 9}'),
}
"""By a part of the finding. The repair gives back the very same tables."""

LOSSES = {
    "VM 0 is RUNNING, but has no placement": "DELETE FROM placements",
    "host 0 lists VM 0, which is not there": [
        f"DELETE FROM {table} WHERE {column} = 0"
        for table, column in (("vm_pool", "oid"), ("placements", "vm"))
    ],
    "group 1 lists user 2 in USERS": "DELETE FROM user_pool WHERE oid = 2",
    "the primary group 7 of user 2": edit("user_pool", 2, "<GID>1<", "<GID>7<"),
    "VM 0 lists the missing scheduled action 0": "DELETE FROM scheduled_actions",
    "VM 1 names backup job 3": edit(
        "vm_pool", HELD, "_CONFIG/>", "_CONFIG><BACKUP_JOB_ID>3</BACKUP_JOB_ID></BACKUP_CONFIG>"
    ),
}
"""The repair makes the zone consistent, but not what it was."""

UNREPAIRABLE = {
    "the body of VM 0 is not XML": edit("vm_pool", WEB, "</VM>", ""),
    'VM 0 has the invalid MEMORY "lots"': edit("vm_pool", WEB, "[64]", "[lots]"),
    "VM 1 has the invalid STATE": edit("vm_pool", HELD, "STATE>2<", "STATE>44<"),
    "VM 0 names image 0, which does not exist": "DELETE FROM image_pool WHERE oid = 0",
    "VM 0 is placed on host 0, which does not": "DELETE FROM host_pool WHERE oid = 0",
    "its last history record has host 2": edit("vm_pool", WEB, "<HID>0", "<HID>2"),
    "is also used by VM 1": edit("vm_pool", HELD, "00:00:02]", "00:00:01]"),
    "VM 0 is in state BOOT, but has no operation": edit("vm_pool", WEB, "M_STATE>3", "M_STATE>2"),
    "VM 0 names security group 0": "DELETE FROM secgroup_pool",
}


@pytest.fixture
def zone(known):
    return Zone(known)


def content(zone):
    found = {table: sorted(zone.rows(table)) for table in tables.REPLICATED}
    found["system_attributes"] = [
        it for it in found["system_attributes"] if repairs.TOKEN not in it
    ]
    return found


def inject(zone, expected, fault):
    zone.sql(*([fault] if isinstance(fault, str) else fault))
    found = zone.findings()
    assert any(expected in text for text in found), found


def test_a_healthy_zone_has_no_findings(zone):
    assert zone.findings() == []


def test_a_new_zone_has_no_findings(known):
    assert fsck.check(known) == []


@pytest.mark.parametrize("expected", REVERSIBLE)
def test_a_repair_undoes_the_fault(zone, expected):
    before = content(zone)
    inject(zone, expected, REVERSIBLE[expected])
    zone.repair_all()
    assert zone.findings() == []
    assert content(zone) == before


@pytest.mark.parametrize("expected", LOSSES)
def test_a_repair_cleans_up_after_lost_data(zone, expected):
    inject(zone, expected, LOSSES[expected])
    zone.repair_all()
    assert zone.findings() == []


@pytest.mark.parametrize("expected", UNREPAIRABLE)
def test_a_fault_that_needs_an_administrator_is_named(zone, expected):
    inject(zone, expected, UNREPAIRABLE[expected])
    assert any(expected in each.text and not each.fixes for each in fsck.check(zone.known))


def test_a_vm_with_a_rebuilt_placement_can_be_terminated(zone):
    zone.sql("DELETE FROM placements")
    zone.repair_all()
    zone.act("terminate-hard", WEB)
    assert zone.shown("host", 0, "HOST_SHARE/CPU_USAGE") == ["0"]
    assert zone.findings() == []


def test_a_range_that_was_removed_by_force_is_only_a_warning(zone):
    zone.call("vn.rm_ar", 1, 0, True)
    assert [each.is_warning for each in fsck.check(zone.known)] == [True]


def test_usage_is_repaired_while_its_owner_creates_vms(zone):
    zone.sql(FEWER_VMS, MORE_CPU)
    planned = zone.plan()
    zone.deploy()
    assert zone.repair(*planned) == [True, True]
    assert zone.findings() == []


def test_a_repair_is_not_applied_twice(zone):
    zone.sql(FEWER_VMS)
    zone.repair(*(planned := zone.plan()))
    with pytest.raises(Failure, match="since it was checked"):
        zone.repair(*planned)
    assert zone.findings() == []


def test_a_lease_is_not_restored_for_a_vm_that_has_ended_meanwhile(zone):
    zone.sql(LOST_LEASE)
    planned = zone.plan()
    zone.act("terminate", HELD)
    assert zone.repair(*planned) == [False]


def test_a_lease_is_not_taken_from_a_vm_that_got_it_meanwhile(zone):
    zone.sql(LOST_LEASE)
    planned = zone.plan()
    zone.create("NIC=[NETWORK_ID=0, IP=10.0.0.2]")
    assert zone.repair(*planned) == [False]
    assert any("is also used by VM 1" in text for text in zone.findings())


def test_a_reference_is_not_removed_once_it_is_true(zone):
    zone.sql(add("object_references", "IMAGE/VMS", 1, WEB))
    planned = zone.plan()
    zone.call("vm.attach", WEB, parse("DISK=[IMAGE_ID=1]"))
    assert zone.repair(*planned) == [False]
    assert zone.shown("image", 1, "VMS/ID") == ["0"]


@pytest.mark.parametrize(
    "text",
    [
        "SELECT 1",
        '[{"fixes": [{"type": "Delete", "table": "logdb", "key": [1]}]}]',
        '[{"fixes": [{"type": "Put", "table": "leases", "row": [1, "a"]}]}]',
        '[{"fixes": [{"type": "Delete", "table": "leases", "key": [0]}]}]',
        '[{"fixes": [{"type": "Rewrite", "table": "vm_pool", "oid": 99}]}]',
    ],
)
def test_a_malformed_repair_changes_nothing(zone, text):
    before = content(zone)
    with pytest.raises(Failure):
        zone.fresh_call("repair", "", text)
    assert content(zone) == before
