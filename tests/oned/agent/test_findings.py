"""The judgement of facts that lab hosts cannot have."""

import pytest

from oned.agent.facets.bridges import Interface
from oned.agent.facets.health import Account, Libvirt, Setup
from oned.agent.findings import networks, readiness, setup
from oned.agent.linux import fence_agents, probes, programs
from oned.agent.protocol import tpm_setup
from oned.cli.programs.onehost.script import build_script

UP = Interface("", "", 1500, is_up=True)


def need(**changes):
    usual = {"id": 0, "backend": "bridge", "bridge": "br0", "is_named": True, "uplink": None}
    return usual | {"mtu": 1500, "guest_mtu": 1500, "is_filtered": False} | changes


def test_qemu_conf_as_people_save_it():
    text = '#user = "root"\r\n  user=\'oneadmin\' # ours\r\nuser = "root"\r\nmigration_port_min=5'
    assert setup.settings(text) == {"user": "oneadmin", "migration_port_min": "5"}


def test_versions_of_programs():
    good = {"setpriv": "setpriv from util-linux 2.33.1", "tar": "", "cp": "cp (GNU coreutils) 9.1"}
    assert not list(setup.programs(good))
    (old,) = setup.programs(good | {"setpriv": "setpriv from util-linux 2.9"})
    assert old.startswith("util-linux 2.9 is too old")


def test_an_old_restic_is_named():
    (old,) = setup.restic("restic 0.12.1 compiled with go1.18.1 on linux/amd64")
    assert old.startswith("restic 0.12 is too old. Upgrade it to 0.14 or later")
    assert not list(setup.restic("restic 0.14.0 compiled with go1.19.8 on linux/amd64"))
    assert not list(setup.restic(""))


@pytest.mark.parametrize(
    ("libvirt", "qemu", "old"),
    [("7.0.0", "5.2.0", []), ("6.10.0", "4.2.1", ["libvirt 6.10", "QEMU 4.2"])],
)
def test_versions_of_a_hypervisor(libvirt, qemu, old):
    versions = f"Running hypervisor: QEMU {qemu}\nRunning against daemon: {libvirt}"
    account = Account("oneadmin", "oneadmin", 9869, 9869, frozenset(), frozenset())
    host = Setup(account, "node1", Libvirt("<none/>", versions, "libvirtd"), None, False, {})
    findings = setup.hypervisor(host, "kvm", "/var/lib/one/datastores")
    assert [it.partition(" is too old")[0] for it in findings] == old


def test_a_closed_kvm_device_needs_a_group_and_no_module():
    found = readiness.Virtualization({"qemu"}, ["svm"], is_kvm_closed=True, install_qemu="")
    assert readiness.virtualization("qemu", found) == []
    assert readiness.virtualization("kvm", found)[0].endswith("usermod -aG kvm oneadmin")


def test_a_ready_bridge_needs_no_sudo_but_large_frames_need_its_port():
    found = networks.Interfaces(UP._replace(kind="bridge"), None, None, {"eth1": UP}, frozenset())
    assert not networks.changes_links(need(), found, is_switch=False)
    assert not list(networks.managed_bridge(need(), found, is_switch=False))
    (finding,) = networks.managed_bridge(need(mtu=9000), found, is_switch=False)
    assert finding.endswith("ip link set dev eth1 mtu 9000")
    assert "not an Open vSwitch" in next(networks.managed_bridge(need(), found, is_switch=True))


def test_a_generated_bridge_may_be_missing():
    missing = networks.Interfaces(None, None, None, {}, frozenset())
    assert not list(networks.managed_bridge(need(is_named=False), missing, is_switch=False))
    assert networks.changes_links(need(is_named=False), missing, is_switch=False)


@pytest.mark.parametrize(
    "message",
    [
        "-P it's hidden",
        "-P 'it'\"'\"'s hidden'",
        "s hidden".ljust(programs.MESSAGE_CHARACTERS, "x"),
    ],
)
def test_a_password_is_removed_in_any_form(message):
    assert "hidden" not in fence_agents.censored(message, {"password": "it's   hidden"})


def test_the_script_has_the_rules_for_swtpm():
    assert all(rule in build_script("ssh-ed25519 AAAA") for rule in tpm_setup.RULES)


def test_enforcing_selinux_is_named_with_the_commands_of_the_script():
    account = Account("oneadmin", "oneadmin", 1, 1, frozenset(), frozenset())
    facts = Setup(account, "node", None, None, has_apparmor=False, guest_rules={})
    assert not list(setup.hypervisor(facts, "kvm", "/"))
    (finding,) = setup.hypervisor(facts._replace(is_selinux_enforcing=True), "kvm", "/")
    for command in finding.partition("Run on the host: sudo ")[2].split(" && sudo "):
        assert command in build_script("ssh-ed25519 AAAA", weakens_selinux=True)
        assert command not in build_script("ssh-ed25519 AAAA")


@pytest.mark.parametrize(
    ("rule", "is_named"),
    [("/srv/** rwk,", True), ("/srv/one/101/** rwk,", True), ("/srv/other/** rwk,", False)],
)
def test_an_apparmor_rule_counts_where_the_datastores_are_linked(tmp_path, rule, is_named):
    (tmp_path / "101").symlink_to("/srv/one/101")
    capabilities = "<c><host><secmodel><model>apparmor</model></secmodel></host></c>"
    account = Account("oneadmin", "oneadmin", 1, 1, frozenset(), frozenset())
    daemon = Libvirt(capabilities, "", "libvirtd")
    facts = Setup(account, "node", daemon, None, has_apparmor=True, guest_rules={"file": rule})
    found = setup.hypervisor(facts, "kvm", str(tmp_path), probes.places(str(tmp_path)))
    assert ["opens all disks to each guest" in it for it in found] == [True] * is_named


def test_domains_are_tried_only_where_libvirt_offers_their_type():
    daemon = Libvirt("<c><guest><arch><domain type='qemu'/></arch></guest></c>", "", "libvirtd")
    assert [setup.can_run(daemon, role) for role in ("qemu", "kvm")] == [True, False]
    assert not setup.can_run(None, "qemu")
