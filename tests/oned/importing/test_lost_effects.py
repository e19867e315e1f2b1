"""Hooks, probes, secrets, documents and accounting keep their effect, or the dry run names them."""

import json
import re

import pytest

from lab.opennebula import Database
from oned.config import Config, parse_config
from oned.resources.hooks.model import Hook
from oned.resources.zone.activation.failure_hook import Options, recognize
from oned.template import Template

ON_ERROR = {"RESOURCE": "HOST", "STATE": "ERROR"}


def advice(zone, kind):
    findings = (finding for finding in zone.report.findings if finding.kind == kind)
    return [f"{finding.name}: {finding.problem} {finding.action}" for finding in findings]


@pytest.mark.parametrize(
    ("command", "arguments", "expected"),
    [
        ("ft/host_error.rb", "-m -p 5", Options("migrate", pause="5")),
        ("/var/lib/one/remotes/hooks/ft/host_error.rb", "-rfup0", ("recreate", True, False, "0")),
        ("/usr/bin/ruby -W0 'host_error.rb'", "--del --pause=3", Options("delete", pause="3")),
        ("ft/host_error.rb -r", "--migrate --no-fencing", Options("migrate", fences=False)),
        ("ft/host_error.rb", "-r --unknown", Options()),
        ("ft/our_copy.rb", "-r", Options("recreate")),
        ("mail.rb", "-m root", None),
        ("mail_host_error.rb", "", None),
        ("page.sh", "-d", None),
    ],
)
def test_spellings_of_the_hook_for_failed_hosts(command, arguments, expected):
    text = f'RESOURCE=host STATE=error COMMAND="{command}" ARGUMENTS="$TEMPLATE {arguments}"'
    assert recognize(Hook(name="h", type="state", template=Template.parse(text))) == expected


@pytest.mark.parametrize(
    ("flags", "expected"),
    [
        ("-mu", "=RESTART.*without fencing"),
        ("-rf", "=RECREATE.*suspended"),
        ("-d", "=NONE.*deleted"),
    ],
)
def test_that_hook_never_runs_and_can_be_deleted(imported, cloud, flags, expected):
    script = {"COMMAND": "/var/lib/one/remotes/hooks/ft/host_error.rb", "ARGUMENTS": flags}
    cloud.add("HOOK", "ha", TYPE="state", TEMPLATE=ON_ERROR | script)
    zone = imported(cloud, config=parse_config("RAFT_LEADER_HOOK = [COMMAND = kubernetes]"))
    assert zone.report.status == "ready"
    assert re.search(f"HA_POLICY{expected}", " ".join(advice(zone, "HOOK")))
    assert "..." not in zone.report.to_short_json()
    assert not Hook.load(zone.database, 0).trigger
    zone.call("hook.delete", 0)
    assert Hook.load(zone.database, 0) is None


@pytest.mark.parametrize("command", ["autostart/host", "/var/lib/one/remotes/hooks/autostart/vm"])
def test_the_hooks_for_autostart_are_not_needed(imported, cloud, command):
    cloud.add("HOOK", "autostart", TYPE="state", TEMPLATE=ON_ERROR | {"COMMAND": command})
    zone = imported(cloud)
    assert "AUTOSTART is built in" in str(zone.findings("note"))
    assert "Install" not in str(advice(zone, "HOOK"))
    assert not Hook.load(zone.database, 0).trigger


def test_another_hook_for_failed_hosts_runs_with_a_note(imported, cloud):
    cloud.add("HOOK", "own", TYPE="state", TEMPLATE=ON_ERROR | {"COMMAND": "wrapper.sh"})
    zone = imported(cloud)
    assert "HA_POLICY" in advice(zone, "HOOK")[1]
    assert Hook.load(zone.database, 0).trigger


def test_custom_probes_and_their_dependents_are_named(imported, cloud, tmp_path):
    (old := tmp_path / "oned.conf").write_text("PORT = 2633")
    (folder := tmp_path / "remotes/im/kvm-probes.d/host/system").mkdir(parents=True)
    for name, mode in (("cpu.sh", 0o755), ("gpus.sh", 0o755), ("README", 0o644)):
        (folder / name).touch(mode)
    cloud.objects["CLUSTER"][0]["TEMPLATE"]["SITE"] = "a"
    requirement = 'gpus > 0 & NAME != "A=B" & SITE = a & HYPERVISOR = kvm & CLUSTER_ID = 0'
    for oid in (0, cloud.vm("ended", state="DONE")):
        cloud.objects["VM"][oid]["USER_TEMPLATE"]["SCHED_REQUIREMENTS"] = requirement
    rank = 'FREE_CPU / 2.5 - RUNNING_VMS + GPUS - "/HOST/MONITORING/HEAT"'
    cloud.add("VMTEMPLATE", "ranked", REGTIME=1, TEMPLATE={"SCHED_RANK": rank})
    zone = imported(cloud, old_config=old)
    probe, shipped = sorted(advice(zone, "SETTING"), key=lambda text: "your edits" in text)
    assert "your edits" in shipped
    assert "host/system/gpus.sh" in probe
    gpus, heat = advice(zone, "HOST_ATTRIBUTE")
    assert re.match(r"GPUS: .*: VM 0, template 0\.", gpus)
    assert re.match(r"HEAT: .*: template 0\.", heat)


def test_the_advice_about_lists_loses_no_guard(imported, cloud, tmp_path):
    (old := tmp_path / "oned.conf").write_text(
        "HOST_ENCRYPTED_ATTR = EC2_SECRET\nHOST_ENCRYPTED_ATTR = ONE_PASSWORD\n"
        'VM_RESTRICTED_ATTR = "NIC/VCENTER_NET_REF"\nDATASTORE_RESTRICTED_ATTR = TIER\n'
    )
    cloud.objects["HOST"][0]["TEMPLATE"]["FENCE_PASSWORD"] = "hunter2"
    zone = imported(cloud, old_config=old)
    (note,) = advice(zone, "SETTING")
    assert all(name in note for name in ("TIER", *Config().restricted_attributes["DATASTORE"]))
    assert "hunter2" not in str(zone.database.rows("SELECT body FROM host_pool"))
    assert "hunter2" in zone.call("host.info", 0, True)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (r'R = "ID=\"0\" | ID=\"1\""', {"R": 'ID="0" | ID="1"'}),
        ('# A = 1\nB = 2 C = [D = "]", E = $net]', {"B": "2", "C": [{"D": "]", "E": "$net"}]}),
        ("", {}),
        ("A = [", None),
    ],
)
def test_template_text_in_a_service(imported, text, expected):
    source = Database("6.10")
    body = json.dumps({"roles": [{"vm_template": 3, "vm_template_contents": text}]})
    source.add("DOCUMENT", "service", TYPE=101, TEMPLATE={"BODY": body})
    zone = imported(source)
    (stored,) = zone.texts("document", 0, "TEMPLATE/BODY")
    assert json.loads(stored)["roles"][0].get("template_contents") == expected
    assert bool(advice(zone, "DOCUMENT")) == (stored == body) == (expected is None)


@pytest.mark.parametrize("length", [1, 200_000])
def test_accounting_keeps_the_user_template(imported, cloud, length):
    oid = cloud.vm("billed", host=0, records=2)
    cloud.objects["VM"][oid]["USER_TEMPLATE"]["CENTER"] = "x" * length
    records = imported(cloud).listing("vmpool.accounting", -2, -1, -1)
    assert records.xpath("HISTORY/VM/USER_TEMPLATE/CENTER/text()") == ["x" * length] * 2
