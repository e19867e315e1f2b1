"""What cannot come along is named by object, and refused or kept read-only."""

import json
import re

import pytest

from lab.opennebula import Database
from oned.config import parse_config
from oned.importing.staging import SourceError
from oned.model.calls.failures import Failure
from oned.resources.hooks.model import Hook
from oned.resources.vms.guest import monitoring


def on_lxc(cloud):
    cloud.vm("it", host=cloud.host("containers", vm_mad="lxc"))


def on_lvm(cloud):
    cloud.vm("it", host=0, datastore=cloud.datastore("san", tm_mad="fs_lvm", type="SYSTEM_DS"))


def with_raw_device(cloud):
    devices = cloud.datastore("devices", tm_mad="dev", ds_mad="dev")
    cloud.vm("it", host=0, images=[cloud.image("sdb", datastore=devices)])


def on_elastic_network(cloud):
    cloud.vm("it", host=0, networks=[cloud.network("public", ip="192.0.2.1", vn_mad="elastic")])


def with_odd_rule(cloud):
    rule = {"PROTOCOL": "TCP", "RULE_TYPE": "INBOUND", "PORT": "22"}
    group = cloud.add("SECURITY_GROUP", "odd", TEMPLATE={"RULE": rule})
    network = cloud.network("dmz", ip="192.0.2.1", vn_mad="fw", SECURITY_GROUPS=group)
    cloud.vm("it", host=0, networks=[network])


def with_encryption(cloud):
    cloud.vm("it", host=0, spec={"MEMORY_ENCRYPTION": {"TYPE": "SEV"}})


def in_state(state):
    return lambda cloud: cloud.vm("it", host=0, networks=[0], state=state)


def in_unknown_state(cloud):
    cloud.objects["VM"][cloud.vm("it", host=0)]["LCM_STATE"] = 199


CASES = [
    (on_lxc, ["HOST 1 (containers): VM_MAD lxc is not", "It needs host 1"]),
    (on_lvm, ["TM_MAD fs_lvm", "It needs datastore 100"]),
    (with_raw_device, ["DS_MAD dev", "IMAGE 1 (sdb): It needs datastore", "It needs image 1"]),
    (on_elastic_network, ["It needs virtual network 1", "VNET 1 (public): VN_MAD"]),
    (with_odd_rule, ["Unknown attribute PORT", "It needs security group 100"]),
    (with_encryption, ["VM 1 (it): MEMORY_ENCRYPTION is not supported"]),
    (in_state("MIGRATE"), ["VM 1 (it): It is in the transient state MIGRATE"]),
    (in_state("BOOT_FAILURE"), ["VM 1 (it): It is in the state BOOT_FAILURE"]),
    (in_unknown_state, ["transient state 3/199"]),
]


@pytest.mark.parametrize(("add", "expected"), CASES)
def test_an_unsupported_vm_is_refused_or_kept_read_only(imported, cloud, add, expected):
    add(cloud)
    refused, zone = imported(cloud), imported(cloud, keeps_unsupported=True)
    assert (refused.report.status, zone.report.status) == ("refused", "ready")
    assert refused.report.digest != zone.report.digest
    found = refused.findings("error", "unsupported")
    assert [part in text for part, text in zip(expected, found, strict=True)] == [True] * len(found)
    assert all(each.action for each in refused.report.findings)

    assert zone.texts("vm", 1, "READ_ONLY") != [] == zone.texts("vm", 0, "READ_ONLY")
    before = zone.call("vm.info", 1, False)
    for method, *arguments in (
        ("action", "terminate-hard", 1),
        ("rename", 1, "x"),
        ("recover", 1, 3),
    ):
        with pytest.raises(Failure, match="imported read-only"):
            zone.call(f"vm.{method}", *arguments)
    zone.decide(monitoring.compare, 1, int(zone.texts("vm", 1, "*/HISTORY/HID")[0]), None)
    assert zone.call("vm.info", 1, False) == before

    zone.call("vm.recover", 1, 5)
    if add is with_odd_rule:  # Its network keeps the group from being deleted.
        zone.call("vn.delete", zone.database.rows("SELECT MAX(oid) FROM network_pool")[0][0])
    nouns = {"IMAGE": "image", "DATASTORE": "datastore", "HOST": "host", "VNET": "vn"}
    for kind, noun in (nouns | {"SECURITY_GROUP": "secgroup"}).items():
        for each in refused.report.findings:
            if (each.kind, each.severity) == (kind, "unsupported"):
                zone.call(f"{noun}.delete", each.id, *[False] * (noun == "image"))
    assert zone.database.rows("SELECT * FROM open_orders") == []
    zone.check()


def test_a_vm_that_has_ended_needs_no_driver(imported, cloud):
    host = cloud.host("gone", vm_mad="vcenter")
    cloud.vm("old", host=host, state="DONE", spec={"CONTEXT": {"FILES": "/a"}})
    del cloud.objects["HOST"][host]
    cloud.objects["CLUSTER"][0]["HOSTS"].remove(host)
    zone = imported(cloud)
    assert zone.findings("error", "unsupported", "note") == []
    assert zone.texts("vm", 1, "*/HISTORY/VM_MAD") == ["vcenter"]


def test_a_read_only_hook_has_no_trigger(imported, cloud):
    cloud.add("HOOK", "h", TYPE="api", TEMPLATE={"CALL": "one.system.sql2", "COMMAND": "/bin/true"})
    zone = imported(cloud, keeps_unsupported=True)
    assert Hook.load(zone.database, 0).trigger == ""


def test_a_quota_that_cannot_be_enforced_is_named(imported, cloud):
    cloud.limits["user", cloud.ana, "VM", None] = {"LICENSE": 2, "GPU": -1}
    assert imported(cloud).findings("unsupported") == [
        "USER 2: The quota LICENSE = 2 cannot be enforced."
    ]


def twice_leased(cloud):
    vm = cloud.vm("twin", host=0, networks=[0])
    cloud.objects["VM"][vm]["TEMPLATE"]["NIC"][0].update(IP="10.0.0.1", MAC="02:00:0a:00:00:01")


@pytest.mark.parametrize(
    ("damage", "problem"),
    [
        (lambda it: it.objects["HOST"].clear(), "VM 0: It cannot be read: its host 0 does not"),
        (lambda it: it.objects["IMAGE"].clear(), "its image 0 does not exist"),
        (lambda it: it.objects["VM"][0]["TEMPLATE"].pop("MEMORY"), "VM 0: It cannot be read"),
        (lambda it: it.objects["USER"][2].update({"A B": 1}), "USER 2: .* no well-formed XML"),
        (lambda it: it.objects["USER"][0].update(AUTH_DRIVER="x509"), "only login tokens work"),
        (lambda it: it.host("node"), "HOST 1: Another one has the same name"),
        (twice_leased, "An address is used twice: 10.0.0.1 of VM 1 and of VM 0"),
        (
            lambda it: it.rows["local_db_versioning"].append(
                {"oid": -1, "version": "7.4.0", "is_slave": 1}
            ),
            "slave",
        ),
    ],
)
def test_a_damaged_database_is_refused_even_with_keep_unsupported(imported, cloud, damage, problem):
    damage(cloud)
    zone = imported(cloud, keeps_unsupported=True)
    assert zone.report.status == "refused"
    assert re.search(problem, zone.findings("error")[0])


@pytest.mark.parametrize("others", [{}, {"TWO_FACTOR_AUTH_SECRET": "MFRGGZDFMZTWQ2LK"}])
def test_a_user_with_only_a_security_key_is_named(imported, cloud, others):
    items = {"WEBAUTHN_CREDENTIALS": "{'cs':[{'id':'a'}]}", **others}
    cloud.objects["USER"][2]["TEMPLATE"]["SUNSTONE"] = items
    notes = [it for it in imported(cloud).findings("note") if "only its login tokens work" in it]
    assert [it[:6] for it in notes] == ([] if others else ["USER 2"])


def test_encrypted_values_need_their_key(imported, cloud):
    context = {"PASSWORD": cloud.encrypt("hunter2"), "DISK_ID": 1, "TARGET": "hda"}
    cloud.objects["VM"][0]["TEMPLATE"]["CONTEXT"] = context
    assert "[hunter2]" in imported(cloud).call("vm.info", 0, True)
    for key, cause in (("", "No key is given"), ("x" * 64, "This key opens none of them")):
        (problem,) = imported(cloud, one_key=key).findings("error")
        assert problem == f"KEY: 1 values are encrypted, the first in VM 0 (web). {cause}."


def test_the_old_settings_are_compared_with_the_new(imported, cloud, tmp_path):
    (old := tmp_path / "oned.conf").write_text(
        'PORT = 2700\nMAC_PREFIX = "06:00"\nDEFAULT_UMASK = 113\nDEFAULT_AUTH = "default"\n'
        'DB = [BACKEND = "sqlite", PASSWD = "hunter2"]\nFEDERATION = [MODE = "MASTER"]\n'
        'VM_RESTRICTED_ATTR = "COST_CENTER"\nVM_RESTRICTED_ATTR = "NIC/MAC"\n'
        'VM_ENCRYPTED_ATTR = "CONTEXT/TOKEN2"\nSCRIPTS_REMOTE_DIR = /var/tmp/one\n'
    )
    report = imported(cloud, old_config=old, config=parse_config("DEFAULT_UMASK = 113")).report
    assert [(each.name, each.problem) for each in report.findings] == [
        ("MAC_PREFIX", "It differs in the new oned.conf."),
        ("VM_RESTRICTED_ATTR", "Users could set: COST_CENTER."),
        ("VM_ENCRYPTED_ATTR", "These would not be decrypted: CONTEXT/TOKEN2."),
        ("", "These settings have no effect here: SCRIPTS_REMOTE_DIR."),
    ]
    assert report.findings[0].action == 'To keep it, set: MAC_PREFIX="06:00"'
    assert "hunter2" not in report.to_json()


def test_the_schedulers_window_is_named_unless_it_is_kept(imported, cloud, tmp_path):
    (old := tmp_path / "oned.conf").write_text("SCHED_MAX_WND_TIME = 10\nSCHED_MAX_WND_LENGTH = 7")
    (note,) = imported(cloud, old_config=old).report.findings
    assert note.action == 'To keep it, set: SCHED_MAX_WND_TIME="10"'
    kept = parse_config(old.read_text())
    assert not imported(cloud, old_config=old, config=kept).report.findings


def test_an_empty_old_config_is_refused(imported, cloud, tmp_path):
    (old := tmp_path / "oned.conf").touch()
    with pytest.raises(SourceError, match="has no settings"):
        imported(cloud, old_config=old)


def test_backup_settings_that_cannot_be_followed_are_named(imported, cloud):
    usual = {"BACKUP_VMS": "0", "BACKUP_VOLATILE": "NO", "EXECUTION": "SEQUENTIAL", "DISK_IDS": ""}
    usual |= {"FS_FREEZE": "NONE", "KEEP_LAST": 0, "MODE": "FULL", "INTERACTIVE": "NO"}
    tape = cloud.datastore("tape", tm_mad="-", type="BACKUP_DS", ds_mad="veeam")
    for name, own in (
        ("usual", {}),
        ("huge", {"BACKUP_VMS": ",".join(map(str, range(2000)))}),
        ("to tape", {"DATASTORE_ID": tape}),
    ):
        cloud.add("BACKUPJOB", name, SCHED_ACTIONS=set(), TEMPLATE=usual | own)
    vm = cloud.vm("exported", host=0)
    cloud.objects["VM"][vm]["BACKUPS"]["BACKUP_CONFIG"] = {"INTERACTIVE": "YES"}
    found = {it.name: it.severity for it in imported(cloud).report.findings}
    assert "usual" not in found
    assert [found[it] for it in ("huge", "to tape", "exported")] == [*2 * ["unsupported"], "note"]


def test_the_new_server_may_not_use_the_old_schema(imported, cloud, tmp_path):
    text = 'DB = [BACKEND = "mysql", SERVER = "db.example.org", DB_NAME = "opennebula"]'
    (old := tmp_path / "oned.conf").write_text(text)
    report = imported(cloud, old_config=old, config=parse_config(text)).report
    assert (report.status, report.findings[0].name) == ("refused", "DB")


def test_the_short_report_has_the_worst_findings_and_fits_a_termination_message(imported):
    source = Database()
    for number in range(40):
        source.host(f"ü☕{number}" * 30, vm_mad="lxc")
        source.user(f"user{number}", "x", driver="ssh")
    report = imported(source).report
    short, whole = report.to_short_json(), json.loads(report.to_json())
    assert len(short.encode()) < 3 * 1024
    shown = json.loads(short)
    assert {each["severity"] for each in shown["findings"]} == {"unsupported"}
    assert len(shown["findings"]) + shown["omitted"] == len(whole["findings"]) == 81
    assert shown["digest"] == whole["digest"]


def test_a_hint_is_a_note_and_does_not_hold_up_a_vm(imported, cloud):
    hints = {"FEATURES": {"PCIHOLE64": 1024}, "OS": {"BOOTLOADER": "/bin/pygrub"}}
    oid = cloud.vm("it", host=0, spec=hints)
    zone = imported(cloud)
    assert zone.report.status == "ready"
    assert zone.texts("vm", oid, "TEMPLATE/FEATURES/PCIHOLE64") == ["1024"]
    for name in ("PCIHOLE64", "BOOTLOADER"):
        assert [it for it in zone.findings("note") if f"{name} is not supported" in it]


def test_attributes_without_effect_get_the_warnings_of_the_api(imported, cloud):
    cloud.objects["CLUSTER"][0]["TEMPLATE"]["ONE_DRS"] = {"PREDICTIVE": "0.2"}
    backups = {"RSYNC_HOST": "vault", "RSYNC_USER": "oneadmin", "RSYNC_NICE": 5, "VEEAM_DS": "YES"}
    cloud.datastore("vault", tm_mad="-", ds_mad="rsync", type="BACKUP_DS", **backups)
    local = cloud.datastore("local", tm_mad="ssh", BRIDGE_LIST="a b")
    zone = imported(cloud)
    notes = " ".join(zone.findings("note"))
    for text in ("with PREDICTIVE", "VEEAM_DS is not", "RSYNC_NICE other", "Only a stays"):
        assert text in notes
    assert zone.texts("datastore", local, "TEMPLATE/BRIDGE_LIST") == ["a"]


def test_a_vm_with_a_tpm_gets_the_rules_for_ubuntu(imported, cloud):
    cloud.vm("it", host=0, state="POWEROFF", spec={"TPM": {"MODEL": "tpm-crb"}})
    (note,) = (it for it in imported(cloud).report.findings if "swtpm" in it.problem)
    assert (note.severity, "libvirt 9.0" in note.problem) == ("note", True)
    assert "tee -a /etc/apparmor.d/local/usr.bin.swtpm" in note.action
