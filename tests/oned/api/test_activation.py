"""An imported zone before and during its activation. The hosts' answers are given."""

import json
import re
import shlex
import subprocess
import zlib
from base64 import b64encode
from xml.etree import ElementTree as ET

import pyone
import pytest

from lab.opennebula import Database
from oned.controller import activator
from oned.controller.drivers.interface import Unreachable
from oned.importing import conversion
from oned.model.activation import Phase
from oned.model.tables import orders
from oned.model.tables.orders import OpenOrder
from oned.resources.hooks.queue import QUEUE
from oned.resources.reactions import results
from oned.resources.vms.lifecycle import work
from oned.resources.vms.model import Vm
from oned.resources.zone.activation import batches, firmware_files, old_settings
from oned.storage import tables
from oned.template import Template

OPTIONS = 'FRONT_ENDS = "old"'
FINDINGS = {"definition": [], "thin": [], "reserved": {}}
TPM = "<tpm model='tpm-crb'><backend type='emulator' version='2.0'/></tpm>"
VMDK = "<disk><driver type='vmdk'/><target dev='vda'/></disk>"
UEFI = "<os firmware='efi'/>"
QCOW2 = "<os firmware='efi'><nvram format='qcow2'>/vars</nvram></os>"
OWN_LOADER = "<os><loader type='pflash'>/opt/own.fd</loader></os>"
NO_SPICE = "error: unsupported configuration: spice graphics are not supported with this QEMU"


def defined(devices, vm=0, is_running=True, system="", names=()):
    """Return the line in which a machine reports the domain of a VM, and its directory's files."""
    xml = f"<domain><name>one-{vm}</name>{system}<devices>{devices}</devices></domain>"
    packed = (b64encode(zlib.compress(it.encode())).decode() for it in (xml, "\0".join(names)))
    return f"definition {vm} {is_running:d} {' '.join(packed)}"


def convert(old, folder, use):
    old.write_sqlite(folder / "one.db")
    with conversion.convert(conversion.Request(str(folder / "one.db")), folder) as result:
        return use(result)


@pytest.fixture
def old():
    made = Database()
    host, image = made.host("node1"), made.image("os")
    made.objects["DATASTORE"][1]["TEMPLATE"]["BRIDGE_LIST"] = "nas"
    for state in ("RUNNING", "STOPPED", "DONE"):
        made.vm(state.lower(), host=host, images=[image], state=state)
    made.vm("pending", images=[image], state="PENDING")
    made.add("HOOK", "h", TYPE="api", TEMPLATE={"CALL": "one.group.allocate", "COMMAND": "x"})
    return made


@pytest.fixture
def outputs(old, server, database, tmp_path):
    """Imports the zone, and has what its machines answer."""

    def load(result):
        assert result.report.status == "ready", result.report.to_json()
        for table in tables.REPLICATED:
            database.rows(f"DELETE FROM {table}")
            for row in result.database.rows(f"SELECT * FROM {table}"):
                database.rows(f"INSERT INTO {table} VALUES ({','.join('?' * len(row))})", row)
            database.versions[table] += 1

    async def shell(host, _script):
        if host not in answers:
            raise Unreachable("No route to host.")
        return f"{answers[host]}\nend\n"

    convert(old, tmp_path, load)
    answers = {"old": "", "nas": "", "node1": "domain one-0\n0 0"}
    server.changes.ask = lambda _target, query, _uid: activator.survey(shell, query)
    return answers


@pytest.fixture
async def active(outputs, server, one):
    await one("zone.activate", 0, False, OPTIONS)
    await activator.run(server.changes)


def open_orders(database) -> dict[str, OpenOrder]:
    return {it.name: OpenOrder.parse(it.body) for it in orders.ROWS.find(database)}


async def finish(server, database, name, **result):
    await server.changes.decide(results.finish, open_orders(database)[name], result)


@pytest.mark.parametrize(
    "call",
    [
        ("vm.action", "poweroff", 0),
        ("vm.deploy", 3, 0),
        ("image.allocate", "NAME=new PATH=/var/tmp/file", 1, False),
    ],
)
async def test_calls_that_need_a_host_are_refused(outputs, database, one, call):
    applied = database.applied
    with pytest.raises(pyone.OneActionException, match="is not activated"):
        await one(*call)
    assert database.applied == applied


async def test_hooks_are_triggered_only_after_the_activation(outputs, database, server, one):
    await one("group.allocate", "early")
    assert not QUEUE.find(database)
    await one("zone.activate", 0, False, OPTIONS)
    await activator.run(server.changes)
    await one("group.allocate", "late")
    assert len(QUEUE.find(database)) == 1


@pytest.mark.parametrize(
    ("host", "output", "problem"),
    [
        ("old", "process 7 /usr/bin/oned -f", "OpenNebula's oned runs on old"),
        ("old", "unit enabled", "would start again when old boots"),
        ("old", None, "old cannot be checked. No route to host. If it is off, add: --skip old"),
        ("node1", "0 0\nprocess 9 ruby /var/tmp/one/im/kvm.d/monitord-client.rb kvm", "kill 9"),
        ("node1", "0 0\nmissing nft", "node1 cannot use nft"),
        ("node1", "0 0\nmissing br_netfilter", "node1 cannot use br_netfilter"),
        ("node1", "0 0\nnft x:1:2: Error: no way a b ^^", "security groups (no way a b)"),
        ("node1", "0 0\nselinux enforcing", "node1: SELinux is enforcing"),
        ("node1", f"0 0\n{defined(TPM)}", "VM 0: libvirt has the state of this guest's TPM"),
        ("node1", f"0 0\n{defined(TPM, 0, False, names=['checkpoint'])}", "but not its memory"),
        ("node1", f"0 0\n{defined('', system=OWN_LOADER)}", "/opt/own.fd cannot be kept"),
        ("node1", f"0 0\n{defined('', system=QCOW2)}", "kept: /vars is not a raw file"),
        ("node1", f"0 0\n{defined('', system=UEFI)}\nsource 0 denied", "variables cannot be kept"),
        ("node1", f"0 0\n{defined(TPM, 0, False)}\nsource 0 denied", "TPM cannot be kept: denied"),
        ("node1", f"0 0\n{defined(VMDK)}", "VM 0: The guest uses disk.0 as vmdk"),
        ("old", defined(VMDK, vm=1, is_running=False), "VM 1: The guest uses disk.0 as vmdk"),
        ("node1", f"0 0\n{defined('')}\nrefusal 0 {NO_SPICE}", "VM 0 would not boot again on"),
        ("node1", "0 0\ndomain one-1", "VM 1 runs on node1, where it should not"),
        ("node1", "0 0\ndomain one-4", "VM 4 runs on node1, where it should not"),
        ("node1", "", "node1 has no directory /var/lib/one//datastores/0/0"),
        ("nas", "refused old", "nas must fetch files from old"),
    ],
)
async def test_a_problem_prevents_the_activation(outputs, server, typed, *, host, output, problem):
    outputs[host] = output
    if output is None:
        del outputs[host]
    for options in (["--check"], []):
        code, _, errors = await typed("onezone", "activate", 0, "--front-end", "old", *options)
        assert (code != 0, problem in errors) == (True, True), errors
    assert server.changes.services.phase is Phase.INACTIVE


@pytest.mark.parametrize(
    ("output", "note"),
    [
        (defined("<watchdog/>"), "Note: VM 0: Its next boot lacks these devices: watchdog."),
        (f"{defined('')}\nrefusal 0 error: odd", "Note: VM 0 may not boot again on node1: odd."),
        (f"{defined('', system=UEFI)}\nsource 0 ", "next boot gets blank UEFI variables"),
        (defined("", system=QCOW2, names=["one-0_VARS.fd"]), "can be activated"),
        (defined(TPM, is_running=False), "can be activated"),
        ("definition 0 1 damaged\ndefinition 99 1 x\ndefinition", "can be activated"),
    ],
)
async def test_a_rehearsal_only_notes_what_is_no_certain_failure(
    outputs, database, typed, output, note
):
    outputs["node1"] += f"\n{output}"
    applied = database.applied
    code, shown, errors = await typed("onezone", "activate", 0, "--front-end", "old", "--check")
    assert (code, note in shown, errors) == (0, True, ""), shown
    assert database.applied == applied


async def test_the_variables_of_a_stopped_vm_need_its_last_host(outputs, typed):
    outputs["old"] = defined("", vm=1, is_running=False, system=UEFI)
    command = ("onezone", "activate", 0, "--front-end", "old", "--check")
    assert (await typed(*command))[0] == 0
    code, shown, errors = await typed(*command, "--skip", "node1")
    assert code
    assert "one-1_VARS.fd is out of reach" in shown + errors


def test_a_host_says_which_variables_are_missing_or_unusable(tmp_path):
    (tmp_path / "it's good.fd").write_text("variables")
    (tmp_path / "empty.fd").touch()
    (tmp_path / "other.qcow2").touch()
    (tmp_path / "folder.fd").mkdir()
    names = ("it's good", "empty", "other", "folder", "missing")
    sources = [firmware_files.Source(7, f"{tmp_path}/{it}.fd", "/7/own.fd") for it in names]
    output = subprocess.check_output(["sh"], input=firmware_files.script(sources), text=True)
    found = firmware_files.findings("node1", sources, re.findall("source (.*)", output))
    expected = (
        "empty.fd is empty",
        "other.qcow2 is not a raw",
        "folder.fd",
        "missing.fd is missing",
    )
    for (message, is_certain), part in zip(found, expected, strict=True):
        assert (part in message, is_certain) == (True, "missing" not in part)


async def test_a_rule_set_that_cannot_be_rendered_is_reported():
    async def shell(_host, script):
        return subprocess.check_output(["sh"], input=script, text=True)  # noqa: ASYNC221

    port = {"bridge": "a'b", "groups": [], "macs": [], "ips": []}
    rulesets = {"node1": {"ports": {"one-0-0": port}, "groups": {}, "networks": {}}}
    result = await activator.survey(shell, {"scripts": {"node1": "rules"}, "rulesets": rulesets})
    assert result["details"]["outputs"]["node1"].startswith("""nft "a'b" is not an interface""")


@pytest.fixture
def with_tpms(old):
    """VM 4 is on node1, and VM 5 may resume anywhere."""
    for state in ("POWEROFF", "UNDEPLOYED"):
        old.vm(state, host=0, state=state, spec={"TPM": {"MODEL": "tpm-crb"}})


@pytest.mark.parametrize(
    ("output", "problem"),
    [
        ("tpm libvirt 8.0.0", "libvirt 8.0 is too old"),
        ("tpm libvirt 10.0.0\ntpm confined", "tee -a /etc/apparmor.d/local/usr.bin.swtpm"),
        ("tpm missing", "swtpm is not installed"),
    ],
)
async def test_a_host_must_be_able_to_run_its_tpms(with_tpms, outputs, typed, output, problem):
    check = ("onezone", "activate", 0, "--front-end", "old", "--check")
    outputs["node1"] += "\n0 4"
    assert (await typed(*check))[0] == 0
    outputs["node1"] += f"\n{output}"
    code, _, errors = await typed(*check)
    assert code != 0
    assert re.search(f"node1 cannot run the TPM of VM 4 and 1 more: .*{problem}", errors)


async def test_an_old_libvirt_does_not_matter_without_tpms(outputs, typed):
    outputs["node1"] += "\ntpm libvirt 8.0.0"
    assert (await typed("onezone", "activate", 0, "--front-end", "old", "--check"))[0] == 0


async def test_images_need_a_storage_host(outputs, typed, one):
    outputs["old"] = f"1 {32 * 'a'}"
    check = ("onezone", "activate", 0, "--front-end", "old", "--check")
    assert "nas will fetch 1 of datastore 1's images" in (await typed(*check))[1]
    await one("datastore.update", 1, 'BRIDGE_LIST=""', 1)
    assert "Datastore 1 has no storage host" in (await typed(*check))[2]


async def test_harmless_findings_do_not_prevent_it(outputs, server, typed):
    del outputs["old"]
    outputs["node1"] += "\ndomain one-2\nprocess 5 /usr/bin/python3 /usr/bin/oned serve"
    assert "Not activated" in (await typed("onezone", "show", 0))[1]
    arguments = ("onezone", "activate", 0, "--front-end", "old", "--skip", "old")
    code, output, _ = await typed(*arguments, "--check")
    assert (code, output.count("Note: ")) == (0, 2)
    assert server.changes.services.phase is Phase.INACTIVE
    assert (await typed(*arguments, "--wait", 0))[0] == 0
    assert server.changes.services.phase is Phase.ACTIVATING


@pytest.mark.parametrize(
    "options", ["", "FRONT_END=old", 'FRONT_ENDS="old;id"', f"{OPTIONS} SKIP=x"]
)
async def test_wrong_options_change_nothing(outputs, server, one, options):
    with pytest.raises(pyone.OneException):
        await one("zone.activate", 0, False, options)
    assert server.changes.services.phase is Phase.INACTIVE


@pytest.mark.parametrize("entries", range(6))
async def test_the_next_leader_continues_after_any_entry(outputs, database, server, one, entries):
    await one("zone.activate", 0, False, OPTIONS)
    for _ in range(entries):
        await server.changes.decide(batches.advance, 1)
    written = open_orders(database)
    await activator.run(server.changes)
    found = open_orders(database)
    assert {name: it.target.host for name, it in found.items()} == {
        "image-0": "nas",
        "vm-0": "node1",
        "vm-1": "nas",
    }
    assert written.items() <= found.items()
    assert [(await one("vm.info", oid)).STATE for oid in range(4)] == [3, 4, 6, 10]


async def test_one_odd_vm_does_not_keep_the_zone_down(outputs, database, server, one, typed):
    await one("zone.activate", 0, False, OPTIONS)
    database.rows("UPDATE vm_pool SET body = replace(body, 'TARGET>', 'ODD>') WHERE oid = 0")
    await activator.run(server.changes)
    assert list(open_orders(database)) == ["image-0", "vm-1"]
    assert "Cannot adopt VM" in Vm.load(database, 0).template.get("ERROR")
    with pytest.raises(pyone.OneActionException, match="has not been adopted"):
        await one("vm.action", "terminate-hard", 0)
    assert "VM 0: " in (await typed("onezone", "activate", 0, "--check"))[2]


async def test_failed_adoptions_are_reported_and_repeated(active, database, server, one, typed):
    await finish(server, database, "vm-1", outcome="done", details=FINDINGS)
    for name in ("vm-0", "image-0"):
        await finish(server, database, name, outcome="failed", message=f"{name} is full")
    code, _, errors = await typed("onezone", "activate", 0, "--check")
    assert (code != 0, errors.count("is full")) == (True, 2)
    with pytest.raises(pyone.OneActionException, match="has not been adopted"):
        await one("vm.action", "terminate-hard", 0)

    assert "VMs 1, images 1" in (await typed("onezone", "activate", 0, "--wait", 0))[1]
    for name in ("vm-0", "image-0"):
        await finish(server, database, name, outcome="done", details=FINDINGS)
    assert await typed("onezone", "activate", 0) == (0, "Zone 0 is active.\n", "")
    assert not Vm.load(database, 0).template.get("ERROR")
    assert (await one("image.info", 0)).STATE == 2
    await one("vm.action", "terminate-hard", 0)


async def test_the_next_boot_has_the_hardware_that_the_host_has_found(active, database, server):
    uuid = "11111111-2222-4333-8444-555555555555"
    definition = f"""<domain><uuid>{uuid}</uuid>
        <os><type arch='x86_64' machine='pc-q35-7.2'/>
          <loader>/usr/share/OVMF/OVMF_CODE.fd</loader><nvram>/x/0/0/my vm_VARS.fd</nvram></os>
        <features><acpi/></features><clock offset='localtime'/>
        <cpu mode='custom'><model>Haswell</model></cpu>
        <devices><controller type='pci' index='7' model='pcie-root-port'/>
          <disk><target dev='vda' bus='virtio'/><address type='pci' bus='0x07' slot='0x00'/></disk>
          <memballoon><address type='pci' bus='0x11' slot='0x01'/></memballoon>
        </devices></domain>"""
    details = FINDINGS | {"definition": [definition], "reserved": {"vda": 0}}
    await finish(server, database, "vm-0", outcome="done", details=details)
    vm = Vm.load(database, 0)
    domain = ET.fromstring(server.changes.read(work.boot, vm)["xml"])
    assert (vm.deploy_id, vm.snapshots[0].next_id) == (uuid, 1)
    assert domain.findtext("os/nvram") == "/var/lib/one//datastores/0/0/my vm_VARS.fd"
    assert domain.findtext("cpu/model") == "Haswell"
    for path in (
        "os/type[@machine='q35']",
        "clock[@offset='localtime']",
        "*/disk/address[@bus='7']",
    ):
        assert domain.find(path) is not None, path


def test_the_dry_run_names_what_cannot_be_adopted(old, tmp_path):
    for state in ("RUNNING", "POWEROFF"):
        old.vm(f"tpm-{state}", host=0, state=state, spec={"TPM": {"MODEL": "tpm-crb"}})
    report = convert(old, tmp_path, lambda result: json.loads(result.report.to_json()))
    assert [it["name"] for it in report["findings"] if "TPM" in it["problem"]] == ["tpm-RUNNING"]


def settings_file(name: str, text: str) -> str:
    return f"\nfile {name} {b64encode(text.encode()).decode()}"


CHECK = ("onezone", "activate", 0, "--front-end", "old", "--check")


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("OpenNebulaNetwork.conf", ":vxlan_mode: evpn\n:ip_link_conf:\n  :nolearning:\n  :tos: 3"),
        ("vmm_exec_kvm.conf", 'DISK = [ CACHE = "none", TOTAL_IOPS_SEC = 500 ]'),
        ("kvmrc", "export LANG=C\nDEFAULT_ATTACH_READ_BYTES_SEC=1000000"),
    ],
)
async def test_the_printed_command_takes_over_a_setting(outputs, typed, one, name, text):
    await one("vn.allocate", 'NAME=far VN_MAD=vxlan PHYDEV=eth0 VLAN_ID=7 CONF="vxlan_ttl=3"', -1)
    outputs["old"] += settings_file(name, text)
    code, _, errors = await typed(*CHECK)
    (command,) = re.findall(r"run: echo (.*) \| one(\w+) update \w+ --append", errors)
    assert code != 0
    await one(
        {"vnet": "vn.update", "zone": "zone.update"}[command[1]], 0, *shlex.split(command[0]), 1
    )
    assert (await typed(*CHECK))[0] == 0
    if command[1] == "vnet":
        template = (await one("vn.info", 0)).TEMPLATE
        assert template["CONF"] == "vxlan_mode=evpn,vxlan_ttl=3"
        assert template["IP_LINK_CONF"] == "nolearning=,tos=3"


def test_the_printed_command_names_the_id_of_the_zone():
    zone = Template()
    cloud = old_settings.Cloud(
        zone_id=100, zone=zone, defaults=[[zone]], networks=(), datastores=()
    )
    ((_, concern),) = old_settings.of_files({old_settings.KVM: "DISK = [ CACHE = unsafe ]"}, cloud)
    assert concern.action.endswith("| onezone update 100 --append")


async def test_other_settings_of_the_drivers_are_only_named(outputs, typed):
    outputs["old"] += settings_file("kvmrc", "export MIGRATE_OPTIONS=--unsafe")
    outputs["old"] += settings_file("OpenNebulaNetwork.conf", "- [") + "\nhook vnm/fw/pre.d/route"
    code, output, _ = await typed(*CHECK)
    assert code == 0
    for part in ("MIGRATE_OPTIONS", "cannot be read", "vnm/fw/pre.d/route", "files of VM 1"):
        assert part in output


async def test_a_protection_in_a_cluster_prevents_it_until_removed(outputs, database, typed, one):
    added = "<TEMPLATE><GRAPHICS><PASSWD><![CDATA[s3cret]]></PASSWD></GRAPHICS>"
    database.rows("UPDATE cluster_pool SET body = replace(body, '<TEMPLATE>', ?)", (added,))
    code, _, errors = await typed(*CHECK)
    assert (code != 0, "Cluster 0: GRAPHICS/PASSWD" in errors, "s3cret" in errors) == (1, 1, 0)
    await one("cluster.update", 0, "", 0)
    assert (await typed(*CHECK))[0] == 0


@pytest.fixture
def with_failure_hook(old):
    script = {"COMMAND": "ft/host_error.rb", "ARGUMENTS": "$TEMPLATE -m"}
    old.add("HOOK", "ha", TYPE="state", TEMPLATE={"RESOURCE": "HOST", "STATE": "ERROR"} | script)


@pytest.mark.parametrize(
    "decision",
    [
        ("host.update", 0, "FENCE_AGENT=fence_dummy", 1),
        ("cluster.update", 0, "HA_BLOCKLIST=YES", 1),
        ("cluster.update", 0, "HA_POLICY=NONE", 1),
        ("hook.delete", 1),
    ],
)
async def test_failed_hosts_need_a_decision(with_failure_hook, outputs, typed, one, decision):
    activate = ("zone.activate", 0, False, OPTIONS)
    skipping = ("onezone", "activate", 0, "--front-end", "old", "--check", "--skip", "node1")
    code, output, _ = await typed(*skipping)
    assert (code, "no HA_POLICY" in output) == (0, True)
    with pytest.raises(pyone.OneActionException, match="echo HA_POLICY=RESTART"):
        await one(*activate)
    await one("cluster.update", 0, "HA_POLICY=RESTART", 1)
    with pytest.raises(pyone.OneActionException, match="Host 0: It has no fence device"):
        await one(*activate)
    await one(*decision)
    await one(*activate)


async def test_custom_probes_are_named(outputs, typed):
    for name in ("cpu.sh", "gpus.sh"):
        outputs["old"] += f"\nprobe im/kvm-probes.d/host/system/{name}"
    code, output, _ = await typed("onezone", "activate", 0, "--front-end", "old", "--check")
    assert (code, "gpus.sh" in output, "cpu.sh" in output) == (0, True, False)
