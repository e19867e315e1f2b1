"""Imported objects answer as they did, and our own operations continue from them."""

import json
import sqlite3
from contextlib import closing

import pytest
from lxml import etree

from lab.opennebula import Database
from lab.opennebula.objects import TIME
from oned.importing.steps import vms
from oned.model import activation
from oned.model.access.callers import Caller
from oned.model.calls.failures import Failure
from oned.model.pools.objects import MODELS
from oned.model.tables import attributes
from oned.resources.networks import Network
from oned.resources.vms.lifecycle.placements import PLACEMENTS

ANA = Caller(2, 1, "ana", "users", frozenset({1}), umask=0o177)
ALL = "error", "unsupported", "note"
NETWORK, ROUTER = 0x40, 0x40000


def forget(zone, *oids):
    for oid in oids:
        zone.call("vm.recover", oid, 5)
    zone.check()


def leases(zone, oid):
    found = zone.info("vn", oid).iterfind("AR_POOL/AR/LEASES/LEASE")
    return [(each.findtext("IP"), each[-1].tag, int(each[-1].text)) for each in found]


def scheduled(database, kind, parent, action, **items):
    fields = {"PARENT_ID": parent, "TYPE": kind, "ACTION": action, "ARGS": "", "TIME": TIME}
    fields |= {"REPEAT": 3, "DAYS": 2, "END_TYPE": 0, "END_VALUE": -1, "DONE": -1, "MESSAGE": ""}
    oid = database.add("SCHED_ACTION", "", **fields | items)
    database.objects[kind].get(parent, {"SCHED_ACTIONS": set()})["SCHED_ACTIONS"].add(oid)
    return oid


@pytest.mark.parametrize("version", ["6.8", "6.10", "7.0", "7.2", "7.4", "7.6"])
def test_vms_in_each_steady_state_hold_what_they_held_and_give_it_back(imported, version):
    source = Database(version)
    source.objects["DATASTORE"][1]["TEMPLATE"]["BRIDGE_LIST"] = "store"
    ana, host, image, lan = source.user("ana", "x"), source.host("a"), source.image("os"), 0
    source.network("lan", vn_mad="fw")
    states = ("RUNNING", "UNKNOWN", "POWEROFF", "SUSPENDED", "STOPPED", "UNDEPLOYED", "DONE")
    for state in states:
        source.vm(
            state, host=host, images=[image], networks=[lan], state=state, owner=ana, records=3
        )
    source.vm("waiting", images=[image], networks=[lan], state="HOLD", owner=ana)
    zone = imported(source)

    assert (zone.report.version, zone.findings(*ALL)) == (f"{version}.0", [])
    assert zone.texts("vm", 0, "HISTORY_RECORDS/HISTORY/SEQ") == ["0", "1", "2"]
    assert zone.texts("vm", 0, "LCM_STATE") == ["3"]
    assert zone.texts("host", host, "VMS/ID") == ["0", "1", "2", "3"]
    assert zone.texts("host", host, "HOST_SHARE/MEM_USAGE") == [str(4 * 128 * 1024)]
    assert zone.texts("image", image, "RUNNING_VMS") == ["7"]
    assert zone.texts("image", image, "MODTIME") == [str(TIME)]
    assert zone.texts("user", ana, "VM_QUOTA/VM/RUNNING_VMS_USED") == ["3"]
    assert [it.is_stored for it in PLACEMENTS.find(zone.database)] == [False] * 4 + [True] * 2
    assert len(zone.listing("vmpool.accounting", -2, -1, -1)) == 3 * len(states)

    forget(zone, 0, 1, 2, 3, 4, 5, 7)
    assert zone.texts("host", host, "HOST_SHARE/CPU_USAGE") == ["0"]
    assert zone.texts("image", image, "STATE") == ["1"]
    assert (leases(zone, lan), zone.texts("user", ana, "VM_QUOTA/*")) == ([], [])


def test_the_zone_is_not_activated_and_knows_the_old_servers(imported, cloud):
    servers = [
        {"ID": it, "NAME": f"fe{it}", "ENDPOINT": f"http://fe{it}:2633/RPC2"} for it in (0, 1)
    ]
    cloud.objects["ZONE"][0].update(STATE=1, SERVER_POOL={"SERVER": servers})
    zone = imported(cloud)
    assert activation.read(zone.database) == activation.Import(
        version="7.4.0", front_ends=("fe0", "fe1")
    )
    assert (zone.texts("zone", 0, "SERVER_POOL/*"), zone.texts("zone", 0, "STATE")) == ([], ["0"])
    assert "ZONE 0 (OpenNebula): Its servers are not imported: fe0, fe1." in zone.findings("note")


def test_every_kind_of_object_has_a_step(imported, cloud):
    cloud.add("DOCUMENT", "d", TYPE=7, TEMPLATE={"A": "b"})
    for kind in ("VMTEMPLATE", "VNTEMPLATE"):
        cloud.add(kind, "t", REGTIME=TIME, TEMPLATE={})
    for kind in ("VROUTER", "VM_GROUP", "BACKUPJOB"):
        cloud.add(kind, "t", TEMPLATE={})
    cloud.add(
        "HOOK", "h", TYPE="api", TEMPLATE={"CALL": "one.user.allocate", "COMMAND": "/bin/true"}
    )
    market = cloud.add("MARKETPLACE", "m", STATE=0, MARKET_MAD="one", TEMPLATE={})
    cloud.add("MARKETPLACEAPP", "a", MARKETPLACE_ID=market, STATE=1, TYPE=1, TEMPLATE={})
    zone = imported(cloud)
    for kind in (model.KIND for model in MODELS.values()):
        stored = [oid for (oid,) in zone.database.rows(f"SELECT oid FROM {kind.table} ORDER BY 1")]
        assert stored == sorted(cloud.objects[kind.root]) != []


def test_ids_of_deleted_objects_are_not_given_again(imported, cloud):
    cloud.last_ids.update(DOCUMENT=41, CLUSTER=120)
    zone = imported(cloud)
    assert zone.call("cluster.allocate", "new") == 121
    assert zone.database.rows(
        "SELECT last_oid FROM pool_control WHERE tablename = 'document_pool'"
    ) == [(41,)]


def test_tokens_locks_limits_and_rules_are_kept(imported, cloud):
    token = {"TOKEN": "abc", "EXPIRATION_TIME": -1, "EGID": -1}
    cloud.objects["USER"][cloud.ana]["LOGIN_TOKEN"] = token
    cloud.objects["IMAGE"][0]["LOCK"] = {"LOCKED": 4, "OWNER": 0, "TIME": TIME, "REQ_ID": -1}
    cloud.limits["user", cloud.ana, "VM", None] = {"VMS": 5, "CPU": "2.50"}
    defaults = (
        "<DEFAULT_USER_QUOTAS><VM_QUOTA><VM><VMS>3</VMS></VM></VM_QUOTA></DEFAULT_USER_QUOTAS>"
    )
    cloud.rows["system_attributes"].append({"name": "DEFAULT_USER_QUOTAS", "body": defaults})
    rules = "<VLAN_RULES><ID>1</ID><RULE><ID>5-9</ID><SCOPE>ANY</SCOPE></RULE></VLAN_RULES>"
    cloud.rows["group_vlans"].append({"group_oid": 1, "body": rules})
    zone = imported(cloud)
    user = zone.info("user", cloud.ana)
    assert user.findtext("LOGIN_TOKEN/TOKEN") == "abc"
    assert user.findtext("PASSWORD") == cloud.objects["USER"][cloud.ana]["PASSWORD"]
    assert [user.findtext(f"VM_QUOTA/VM/{it}") for it in ("VMS", "CPU", "MEMORY")] == [
        "5",
        "2.50",
        "-1",
    ]
    assert [user.findtext(f"DEFAULT_USER_QUOTAS/*/VM/{it}") for it in ("VMS", "PCI_DEV")] == [
        "3",
        "-2",
    ]
    assert zone.texts("image", 0, "LOCK/LOCKED") == ["1"]
    assert zone.texts("group", 1, "VLAN_RULES/RULE/ID") == ["5-9"]
    assert len(zone.database.rules.rules) == len(cloud.rows["acl"])


def test_a_vdc_takes_back_the_rules_that_it_gave_in_opennebula(imported, cloud):
    zone = imported(cloud)
    zone.call("vdc.delgroup", 0, 1)
    assert [rule.oid for rule in zone.database.rules.rules] == [0, 1]


def test_bodies_that_an_upgrade_has_indented_read_the_same(imported, cloud, tmp_path):
    def indented(body):
        root = etree.fromstring(body, etree.XMLParser(strip_cdata=False))
        return etree.tostring(root, encoding="unicode", pretty_print=True)

    cloud.vm("older", host=0, images=[0], records=2)
    cloud.write_sqlite(path := tmp_path / "one.db")
    with closing(sqlite3.connect(path)) as connection, connection:
        connection.create_function("indented", 1, indented)
        for table in (
            "vm_pool",
            "history",
            "image_pool",
            "network_pool",
            "host_pool",
            "user_quotas",
        ):
            connection.execute(f"UPDATE {table} SET body = indented(body)")
    plain, upgraded = imported(cloud), imported(path)
    for noun, oid in (("vm", 1), ("image", 0), ("vn", 0), ("host", 0), ("user", cloud.ana)):
        assert upgraded.call(f"{noun}.info", oid, False) == plain.call(f"{noun}.info", oid, False)
    accounts = "SELECT * FROM vm_accounting"
    assert upgraded.database.rows(accounts) == plain.database.rows(accounts)


@pytest.mark.parametrize(
    "text", ["a]", "]]", "x\ny\t&amp;", "ü☕", "<TEMPLATE>", "</TEMPLATE><USER_TEMPLATE>", "<VM>"]
)
def test_text_that_looks_like_markup_stays_text(imported, cloud, text):
    spec = {"CONTEXT": {"NOTE": text, "DISK_ID": 1, "TARGET": "hda"}}
    vm = cloud.vm("odd", host=0, images=[0], records=2, spec=spec)
    assert imported(cloud).texts("vm", vm, "TEMPLATE/CONTEXT/NOTE") == [text]


def test_holds_and_reservations_keep_their_addresses(imported, cloud):
    cloud.lease(0, -1)
    mine = cloud.network("mine", ip="10.0.0.3", size=2, owner=cloud.ana)
    cloud.objects["VNET"][mine]["PARENT_NETWORK_ID"] = 0
    cloud.objects["VNET"][mine]["AR_POOL"]["AR"][0]["PARENT_NETWORK_AR_ID"] = 0
    for _ in range(2):
        cloud.lease(0, mine, kind=NETWORK)
    cloud.charge(cloud.objects["VNET"][mine], "NETWORK", 0, LEASES=2)
    zone = imported(cloud)
    assert zone.findings(*ALL) == []
    assert leases(zone, 0) == [
        *(("10.0.0.1", "VM", 0), ("10.0.0.2", "VM", -1)),
        *(("10.0.0.3", "VNET", mine), ("10.0.0.4", "VNET", mine)),
    ]
    zone.call("vn.delete", mine)
    assert len(leases(zone, 0)) == 2
    assert zone.texts("user", cloud.ana, "NETWORK_QUOTA/NETWORK/LEASES_USED") == ["1"]


def test_only_networks_with_vms_keep_former_defaults(imported, cloud):
    unused = cloud.network("unused", ip="10.9.0.1", size=2)
    database = imported(cloud).database
    kept = [Network.load(database, oid).template.get("FORMER_DEFAULTS") for oid in (0, unused)]
    assert ["SPOOFING" in names for names in kept] == [True, False]


def test_a_floating_address_stays_until_its_router_and_vms_are_gone(imported, cloud):
    floating = {f"VROUTER_{key}": it for key, it in cloud.lease(0, 0, kind=ROUTER).items()}
    del floating["VROUTER_AR_ID"]
    nic = {"NETWORK": "lan", "NETWORK_ID": 0, "NIC_ID": 0, "FLOATING_IP": "YES", **floating}
    vm = cloud.vm("router", host=0, networks=[0], spec={"VROUTER_ID": 0})
    cloud.objects["VM"][vm]["TEMPLATE"]["NIC"][0].update(nic)
    cloud.add("VROUTER", "gateway", VMS={vm}, TEMPLATE={"NIC": nic})
    zone = imported(cloud)
    assert zone.findings(*ALL) == []
    assert zone.texts("vn", 0, "VROUTERS/ID") == ["0"]
    forget(zone, vm)
    assert leases(zone, 0)[1:] == [("10.0.0.2", "VROUTER", 0)]
    zone.call("vrouter.delete", 0)
    assert leases(zone, 0)[1:] == []


def test_a_floating_address_alone_counts_as_one_lease(imported, cloud):
    floating = {f"VROUTER_{key}": it for key, it in cloud.lease(0, 0, kind=ROUTER).items()}
    nic = {"NETWORK_ID": 0, "NIC_ID": 0, "FLOATING_IP": "YES", "FLOATING_ONLY": "YES", **floating}
    vm = cloud.vm("router", host=0, networks=[0], spec={"VROUTER_ID": 0})
    cloud.objects["VM"][vm]["TEMPLATE"]["NIC"][0].update(nic)
    cloud.add("VROUTER", "gateway", VMS={vm}, TEMPLATE={"NIC": nic}, owner=cloud.ana)
    zone = imported(cloud)
    assert len(leases(zone, 0)) == 2
    assert zone.texts("user", cloud.ana, "NETWORK_QUOTA/NETWORK/LEASES_USED") == ["2"]


def test_what_opennebula_has_miscounted_is_corrected_with_a_note(imported, cloud):
    cloud.lease(0, 99)
    cloud.objects["IMAGE"][0]["VMS"].add(99)
    cloud.objects["GROUP"][1]["USERS"].clear()
    cloud.charge(cloud.objects["VM"][0], "VM", None, VMS=1)
    scheduled(cloud, "VM", 99, "reboot", REPEAT=-1)
    zone = imported(cloud)
    assert zone.findings(*ALL) == [
        "GROUP 1 (users): Its list USERS was wrong about 2, and is corrected.",
        "GROUP 1: Its quota usage of VMS was wrong, and is counted anew.",
        "IMAGE 0 (os): Its list VMS was wrong about 99, and is corrected.",
        "SCHED_ACTION 0: Its VM 99 does not exist, so it is left out.",
        "USER 2: Its quota usage of VMS was wrong, and is counted anew.",
        "VNET 0 (lan): 1 addresses had no holder, and are free: 10.0.0.2 of VM 99.",
    ]
    assert leases(zone, 0) == [("10.0.0.1", "VM", 0)]


def test_attributes_are_canonical_inside_and_shown_as_written(imported, cloud):
    graphics = {"LISTEN": "0.0.0.0", "PORT": "5900", "TYPE": "vnc", "KEYMAP": ""}
    cloud.objects["VM"][0]["TEMPLATE"].update(GRAPHICS=graphics, FEATURES={"ACPI": "yes"})
    zone = imported(cloud)
    shown = zone.info("vm", 0).find("TEMPLATE")
    assert {each.tag: each.text or "" for each in shown.find("GRAPHICS")} == graphics
    assert [each.tag for each in shown.find("OS")] == ["UUID"]
    assert "<ACPI><![CDATA[YES]]>" in zone.database.rows("SELECT body FROM vm_pool")[0][0]


def test_a_nic_keeps_its_own_limits_when_its_network_changes(imported, cloud):
    cloud.objects["VNET"][0]["TEMPLATE"]["INBOUND_AVG_BW"] = 100
    cloud.objects["VM"][0]["TEMPLATE"]["NIC"][0].update(INBOUND_AVG_BW=100, OUTBOUND_AVG_BW=7)
    assert imported(cloud).texts("vm", 0, "TEMPLATE/NIC/OWN_LIMITS") == ["OUTBOUND"]


def test_a_console_port_is_moved_only_if_another_vm_has_it(imported, cloud):
    for port in (5902, 5902, 5903):
        cloud.vm("vnc", host=0, spec={"GRAPHICS": {"TYPE": "VNC", "PORT": port}})
    zone = imported(cloud)
    ports = [zone.texts("vm", oid, "TEMPLATE/GRAPHICS/PORT") for oid in (1, 2, 3)]
    assert ports == [["5902"], ["5904"], ["5903"]]
    assert attributes.read(zone.database, "VNC_PORT_0_5903") == "3"


def test_pinned_cpus_and_devices_stay_booked(imported, cloud):
    device = {
        "DOMAIN": "0000",
        "BUS": "81",
        "SLOT": "00",
        "FUNCTION": "1",
        "SHORT_ADDRESS": "81:00.1",
    }
    device |= {"ADDRESS": "0000:81:00:1", "VENDOR": "10de", "DEVICE": "1db4", "CLASS": "0302"}
    host = cloud.objects["HOST"][0]
    host["TEMPLATE"]["PCI_FILTER"] = "10de:*"
    node = {
        "NODE_ID": 0,
        "CORE": {"ID": 0, "CPUS": "0:1,4:-1"},
        "MEMORY": {"TOTAL": 2**20, "DISTANCE": 0},
    }
    host["HOST_SHARE"].update(PCI_DEVICES={"PCI": device}, NUMA_NODES={"NODE": node})
    cell = {"CPUS": "0", "NODE_ID": 0, "MEMORY_NODE_ID": 0, "TOTAL_CPUS": 1, "MEMORY": 131072}
    spec = {"TOPOLOGY": {"PIN_POLICY": "thread"}, "NUMA_NODE": cell}
    vm = cloud.vm("gpu", host=0, spec=spec | {"PCI": device | {"PCI_ID": 0, "VM_BUS": "0x01"}})
    zone = imported(cloud)
    assert zone.findings(*ALL) == []
    assert zone.texts("host", 0, "HOST_SHARE/NUMA_NODES/NODE/CORE/CPUS") == ["0:1,4:-1"]
    assert zone.texts("host", 0, "HOST_SHARE/PCI_DEVICES/PCI/VMID") == [str(vm)]
    forget(zone, vm)
    assert zone.texts("host", 0, "HOST_SHARE/PCI_DEVICES/PCI/VMID") == ["-1"]


def test_context_files_groups_and_schedules_follow_their_vm(imported, cloud):
    script = cloud.image("init.sh", datastore=2, type="CONTEXT", source="/files/abc", format="raw")
    group = cloud.add("VM_GROUP", "g", ROLES={"ROLE": {"ID": 0, "NAME": "web", "VMS": "0"}})
    cloud.objects["VM"][0]["TEMPLATE"].update(
        CONTEXT={"FILES_DS": "/files/abc:'init.sh' ", "DISK_ID": 1, "TARGET": "hda"},
        VMGROUP={"VMGROUP_ID": group, "ROLE": "web"},
    )
    scheduled(cloud, "VM", 0, "snapshot-create", ARGS="nightly")
    zone = imported(cloud)
    assert zone.texts("vm", 0, "TEMPLATE/SCHED_ACTION/ARGS") == ["nightly"]
    assert zone.texts("vmgroup", group, "ROLES/ROLE/VMS") == ["0"]
    assert zone.texts("secgroup", 0, "UPDATED_VMS/ID") == ["0"]
    with pytest.raises(Failure, match="1 VMs"):
        zone.call("image.delete", script, False)
    forget(zone, 0)
    assert zone.texts("vmgroup", group, "ROLES/ROLE/VMS") == []
    assert zone.texts("image", script, "STATE") == ["1"]


def test_a_series_gets_the_time_zone_of_the_import(imported, cloud, monkeypatch):
    monkeypatch.setattr("oned.base.own_time_zone.name", lambda: "Asia/Tokyo")
    scheduled(cloud, "VM", 0, "reboot", REPEAT=0, DAYS=1)
    zone = imported(cloud)
    assert zone.texts("vm", 0, "TEMPLATE/SCHED_ACTION/TIME_ZONE") == ["Asia/Tokyo"]
    assert any("time zone Asia/Tokyo" in finding for finding in zone.findings(*ALL))


def test_bills_are_kept_until_their_month_is_calculated_again(imported, cloud):
    for vm, uid in ((0, cloud.ana), (77, 0)):
        items = f"<VMID>{vm}</VMID><UID>{uid}</UID><GID>0</GID><TOTAL_COST>12.34</TOTAL_COST>"
        body = f"<SHOWBACK>{items}</SHOWBACK>"
        cloud.rows["vm_showback"].append({"vmid": vm, "year": 2023, "month": 11, "body": body})
    zone = imported(cloud)

    def bills(**caller):
        found = zone.listing("vmpool.showback", -2, 11, 2023, 11, 2023, **caller)
        return [(each.findtext("VMID"), each.findtext("TOTAL_COST")) for each in found]

    assert bills() == [("0", "12.34"), ("77", "12.34")]
    assert bills(caller=ANA) == [("0", "12.34")]
    zone.call("vmpool.calculateshowback", 11, 2023, 11, 2023)
    assert bills() == [("0", "0")]


def test_a_former_record_is_accounted_with_the_vm_of_its_time(imported, cloud, tmp_path):
    vm = cloud.vm("resized", host=0, records=2, spec={"MEMORY": 256})
    cloud.write_sqlite(path := tmp_path / "one.db")
    with closing(sqlite3.connect(path)) as connection, connection:
        connection.execute("UPDATE history SET body = replace(body, '[256]', '[64]') WHERE seq = 0")
    records = imported(path).listing("vmpool.accounting", -2, -1, -1)
    assert records.xpath(f"HISTORY[OID={vm}]/VM/TEMPLATE/MEMORY/text()") == ["64", "256"]


def test_a_hook_keeps_its_log(imported, cloud):
    template = {"RESOURCE": "VM", "STATE": "ACTIVE", "LCM_STATE": "RUNNING", "COMMAND": "up.sh"}
    hook = cloud.add("HOOK", "up", TYPE="state", TEMPLATE=template)
    result = "<COMMAND>up.sh</COMMAND><STDOUT>b2s=</STDOUT><STDERR/><CODE>3</CODE>"
    body = (
        f"<HOOK_EXECUTION_RECORD><TIMESTAMP>{TIME}</TIMESTAMP><ARGUMENTS>7</ARGUMENTS>"
        f"<EXECUTION_RESULT>{result}</EXECUTION_RESULT></HOOK_EXECUTION_RECORD>"
    )
    cloud.rows["hook_log"].append({"hkid": hook, "exeid": 4, "body": body})
    zone = imported(cloud)
    assert zone.findings(*ALL) == ["HOOK 0 (up): It runs up.sh after activation."]
    assert zone.database.rows("SELECT hook, execution, time, code FROM hook_log") == [
        (0, 4, TIME, 3)
    ]


def test_backups_stay_with_their_vm_and_job(imported):
    source = Database("6.8")
    vm = source.vm("saved", host=source.host("a"), images=[source.image("os")])
    settings = {"RSYNC_HOST": "vault", "RSYNC_USER": "oneadmin"}
    vault = source.datastore("vault", tm_mad="-", type="BACKUP_DS", ds_mad="rsync", **settings)
    backup = source.image("monday", datastore=vault, type="BACKUP", source="a1b2", persistent=True)
    source.objects["IMAGE"][backup]["VMS"] = {vm}
    source.objects["VM"][vm]["BACKUPS"].update(
        BACKUP_IDS={backup}, BACKUP_CONFIG={"BACKUP_JOB_ID": 0}
    )
    job = source.add(
        "BACKUPJOB", "nightly", SCHED_ACTIONS=set(), OUTDATED_VMS={vm}, TEMPLATE={"BACKUP_VMS": vm}
    )
    scheduled(source, "BACKUPJOB", job, "backup", ARGS="-1")
    zone = imported(source)
    assert zone.report.status == "ready"
    assert zone.texts("vm", vm, "BACKUPS/BACKUP_IDS/ID") == [str(backup)]
    assert zone.texts("image", backup, "BACKUP_DISK_IDS/ID") == ["0"]
    assert zone.texts("image", backup, "VMS/ID") == [str(vm)]
    assert zone.database.rows("SELECT body LIKE '%<ERROR_VMS><ID>0<%' FROM backupjob_pool") == [
        (1,)
    ]


def test_marketplaces_of_other_drivers_are_disabled_and_keys_are_encrypted(imported, cloud):
    other = cloud.add("MARKETPLACE", "hub", STATE=0, MARKET_MAD="dockerhub", TEMPLATE={})
    app = cloud.add("MARKETPLACEAPP", "nginx", MARKETPLACE_ID=other, STATE=1, TYPE=1, TEMPLATE={})
    cloud.add("MARKETPLACE", "s3", MARKET_MAD="s3", TEMPLATE={"SECRET_ACCESS_KEY": "hunter2"})
    zone = imported(cloud)
    assert zone.report.status == "ready"
    assert zone.texts("market", other, "STATE") == ["1"]
    assert zone.texts("market", other, "MARKETPLACEAPPS/ID") == [str(app)]
    assert "hunter2" not in str(zone.database.rows("SELECT body FROM marketplace_pool"))


def test_a_service_template_of_version_6_gets_the_format_of_7(imported):
    source = Database("6.10")
    contents = 'NIC = [\n NETWORK_ID = "$a", NAME = "x, y" ]\nCPU = 2\n'
    role = {"name": "web", "vm_template": 3, "vm_template_contents": contents}
    body = json.dumps({"roles": [role], "custom_attrs": {"A": "M|text"}})
    source.add("DOCUMENT", "service", TYPE=101, TEMPLATE={"BODY": body})
    (stored,) = imported(source).texts("document", 0, "TEMPLATE/BODY")
    contents = {"NIC": [{"NETWORK_ID": "$a", "NAME": "x, y"}], "CPU": "2"}
    assert json.loads(stored) == {
        "roles": [{"name": "web", "type": "vm", "template_id": 3, "template_contents": contents}],
        "user_inputs": {"A": "M|text"},
    }


@pytest.mark.filterwarnings("ignore:This process .* is multi-threaded")  # pytest has the threads.
def test_several_processes_give_the_same_zone_as_one(imported, cloud, monkeypatch):
    for number in range(12):
        graphics = {"TYPE": "vnc", "PORT": 5900 + number // 2}
        cloud.vm("many", host=0, images=[0], networks=[0], spec={"GRAPHICS": graphics}, records=2)
    alone = imported(cloud)
    monkeypatch.setattr(vms, "PARALLEL_FROM", 1)
    monkeypatch.setattr(vms, "_BATCH_CHARACTERS", 1)
    together = imported(cloud)
    assert together.report.digest == alone.report.digest
    for table in ("vm_pool", "host_pool", "leases", "placements", "vm_accounting", "user_quotas"):
        query = f"SELECT * FROM {table}"
        assert together.database.rows(query) == alone.database.rows(query) != []
