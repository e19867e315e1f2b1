"""How a new server fits itself to its machine, and what it refuses."""

import re
from datetime import UTC, datetime, timedelta
from ipaddress import ip_interface
from pathlib import Path

import pytest

from oned.base.errors import JoinError
from oned.cli.server import main
from oned.config import default_text, parse_config
from oned.server.installation import checks, network, settings

PATH = Path("/etc/one/oned.conf")
INTERFACES = {
    "lo": [ip_interface("127.0.0.1/8")],
    "eno1": [ip_interface("192.0.2.5/25"), ip_interface("2001:db8::5/64")],
    "eno2": [],
}
FLOATING = network.place_floating("192.0.2.10", None, INTERFACES)


@pytest.mark.parametrize(
    ("text", "interface", "placed"),
    [
        ("192.0.2.10", None, "eno1 192.0.2.10/25"),
        ("192.0.2.10/32", None, "eno1 192.0.2.10/32"),
        ("[2001:DB8::10]", None, "eno1 2001:db8::10/64"),
        ("198.51.100.7/24", "eno2", "eno2 198.51.100.7/24"),
    ],
)
def test_the_machines_networks_complete_a_floating_ip(text, interface, placed):
    floating = network.place_floating(text, interface, INTERFACES)
    assert f"{floating.interface} {floating.address}" == placed


@pytest.mark.parametrize(
    ("text", "interface", "cause"),
    [
        ("cloud.example.org", None, "not an IP address"),
        ("192.0.2.10/33", None, "not an IP address"),
        ("127.0.0.2", None, "other machines cannot reach it"),
        ("192.0.2.127", None, "first or last address"),
        ("192.0.2.200", None, "no interface of this machine is in the network"),
        ("192.0.2.10", "eth0", "no interface eth0. It has eno1 192.0.2.5/25 2001:db8::5/64; eno2"),
        ("198.51.100.7", "eno2", "add its prefix length"),
    ],
)
def test_an_unusable_floating_ip_is_refused(text, interface, cause):
    with pytest.raises(JoinError, match=cause):
        network.place_floating(text, interface, INTERFACES)


@pytest.mark.parametrize("text", [default_text(), "", "PORT = 2633\r\n# no line end"])
def test_a_first_server_gets_its_settings_once(text):
    written = settings.for_first_server(text, PATH, FLOATING, ["a.example"], needs_ipv6=True)
    config = parse_config(written, path=PATH)
    assert config.slips == ()
    assert config.api_tls.names == ("a.example",)
    assert config.federation.server_id == "AUTO"
    assert config.retention.done_vm_days == 0
    assert config.follower_hook.arguments == "follower eno1 192.0.2.10/25"
    assert {config.listen_address, config.peer.listen_address} == {"::"}
    again = settings.for_first_server(written, PATH, FLOATING, ["a.example"], needs_ipv6=True)
    assert again == written


def test_what_the_user_has_set_stays():
    text = (
        "RETENTION = [ DONE_VM_DAYS = 0 ] # for ever\n"
        'API_TLS = [ CERTIFICATE = "/my.crt", KEY = "/my.key" ]\n'
        'RAFT_LEADER_HOOK = [ COMMAND = "mine", ARGUMENTS = "leader eno1 192.0.2.10/25" ]\n'
    )
    assert text in settings.for_first_server(text, PATH, FLOATING, [], needs_ipv6=False)
    with pytest.raises(JoinError, match="RAFT_LEADER_HOOK that does not name"):
        settings.for_first_server(text.replace(".10", ".11"), PATH, FLOATING, [], needs_ipv6=False)


@pytest.mark.parametrize(
    ("interfaces", "given", "chosen"),
    [
        ({"eno1": [], "bond0": INTERFACES["eno1"]}, None, "bond0"),
        ({"eno1": [], "eno2": []}, None, "eno1"),
        ({"eno1": INTERFACES["eno1"], "br0": INTERFACES["eno1"]}, None, "eno1"),
        (INTERFACES, "eno2", "eno2"),
    ],
)
def test_another_machine_uses_its_own_interface(interfaces, given, chosen):
    text = settings.for_first_server("", PATH, FLOATING, [], needs_ipv6=False)
    text = settings.with_own_interfaces(text, parse_config(text, path=PATH), interfaces, given)
    config = parse_config(text, path=PATH)
    assert config.leader_hook.arguments == f"leader {chosen} 192.0.2.10/25"
    assert config.follower_hook.arguments == f"follower {chosen} 192.0.2.10/25"


@pytest.mark.parametrize(
    ("theirs", "fault"), [(96, ""), (134, ""), (40, "0:01:00 ahead of"), (140, "0:00:10 behind")]
)
def test_a_slow_answer_is_no_wrong_clock(theirs, fault):
    texts = [each.text for each in checks.of_clock(100, theirs, 130)]
    assert [fault in text for text in texts] == [True] * bool(fault)


@pytest.mark.parametrize(("days", "is_wrong"), [(0, 0), (900, 0), (-2, 1), (-20000, 1), (9000, 1)])
def test_an_impossible_date_is_refused(days, is_wrong):
    installed = datetime(2027, 1, 1, tzinfo=UTC)
    assert len(list(checks.of_date(installed + timedelta(days), installed))) == is_wrong


def test_each_check_can_be_ignored():
    assert tuple(checks.Check) == main._CHECKS
    faults = [checks.Fault(checks.Check.DISK, "full"), checks.Fault(checks.Check.CLOCK, "late")]
    with pytest.raises(JoinError, match=r"ready:\n  clock: late\nNothing was changed"):
        checks.require(faults, ["disk"])
    assert checks.require(faults, ["disk", "clock"]) == ["full", "late"]


@pytest.mark.parametrize(
    ("firewall", "answer"), [("firewall-cmd", "running"), ("ufw", "Status: active")]
)
def test_no_advice_opens_the_admin_port(tmp_path, monkeypatch, firewall, answer):
    (tmp_path / firewall).write_text(f"#!/bin/sh\necho {answer}\n")
    (tmp_path / firewall).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    config = parse_config(default_text(), path=PATH)
    *_, advice = checks.doubts(config, checks.ports_of(config, has_authority=True))
    assert re.findall(r"\d+", advice) == ["2633", "2635", "2637"]
