"""A zone's ID may be left out where only one zone can be meant."""

import pytest

from oned.cli import programs
from tests.oned.cli.zone_answers import zone_xml


@pytest.fixture
def typed(front_end, monkeypatch, run):
    """Run a command line against zones with these IDs, of which the last one answers."""
    monkeypatch.setenv("ONE_XMLRPC", front_end.endpoint)
    changes = "zone.delserver zone.transferleader zone.rename zone.enable zone.update vdc.addhost"
    front_end.answers |= {f"one.{method}": 0 for method in (*changes.split(), "zone.holdlevel")}

    def typed(line, *ids):
        endpoint = front_end.endpoint
        zones = [zone_xml(endpoint, [endpoint], number=oid, name=f"z{oid}") for oid in ids]
        mode = "STANDALONE" if ids == (0,) else "SLAVE"
        front_end.answers |= {
            "one.zone.info": zones[-1],
            "one.zone.level": 7,
            "one.zone.raftstatus": f"<RAFT><ZONE_ID>{ids[-1]}</ZONE_ID></RAFT>",
            "one.zonepool.info": f"<ZONE_POOL>{''.join(zones)}</ZONE_POOL>",
            "one.system.config": f"<T><FEDERATION><MODE>{mode}</MODE><ZONE_ID>{ids[-1]}</ZONE_ID>"
            "</FEDERATION></T>",
        }
        name, *words = line.split()
        return run(programs.load(name), *words)

    return typed


def last_call(front_end):
    method, _, *parameters = front_end.calls[-1]
    return (method, *parameters)


@pytest.mark.parametrize("zone", [0, 100])
@pytest.mark.parametrize(
    ("line", "method", "rest"),
    [
        ("onezone server-del 2", "delserver", (2,)),
        ("onezone rename home", "rename", ("home",)),
        ("onezone disable", "enable", (False,)),
        ("onezone level --hold", "holdlevel", (True,)),
        ("onezone server-promote", "transferleader", (-1,)),
        ("onezone server-promote z{zone}", "transferleader", (-1,)),
        ("onezone server-promote server-0", "transferleader", (0,)),
        ("onezone update {file}", "update", ("A=b", 0)),
    ],
)
def test_the_only_zone_is_the_default(typed, front_end, tmp_path, *, zone, line, method, rest):
    (tmp_path / "file").write_text("A=b")
    assert typed(line.format(zone=zone, file=tmp_path / "file"), zone).code == 0
    assert last_call(front_end) == (f"one.zone.{method}", zone, *rest)


def test_the_zone_may_be_left_out_between_other_arguments(typed, front_end):
    assert typed("onevdc addhost 5 7", 0).code == 0
    assert last_call(front_end) == ("one.vdc.addhost", 5, 0, 7)


def test_a_single_number_after_server_promote_is_the_zone(typed, front_end, refusal):
    typed("onezone server-promote 0", 0)
    assert last_call(front_end) == ("one.zone.transferleader", 0, -1)
    front_end.answers["one.zone.transferleader"] = refusal("Not this zone")
    assert typed("onezone server-promote 1", 0).err.endswith("run: onezone server-promote 0 1\n")


@pytest.mark.parametrize("line", ["server-del 0", "server-del z0", "rename 0"])
def test_a_script_that_lacks_its_last_argument_changes_nothing(typed, front_end, line):
    result = typed(f"onezone {line}", 0)
    assert (result.code, last_call(front_end)) == (255, ("one.zonepool.info",))
    assert "Give both" in result.err


@pytest.mark.parametrize("line", ["server-del 2", "handover", "disable", "level --release"])
def test_a_change_in_a_federation_needs_the_zone(typed, front_end, line):
    result = typed(f"onezone {line}", 0, 100)
    assert (result.code, last_call(front_end)) == (255, ("one.zonepool.info",))
    assert "give the zone's ID: 0 (z0), 100 (z100)" in result.err


def test_a_federation_shows_the_zone_that_answers(typed, front_end):
    assert typed("onezone level", 0, 100).out == "7\n"
    assert typed("onezone show", 0, 100).code == 0
    assert [call[2] for call in front_end.calls if call[0] == "one.zone.info"] == [100]


def test_an_endpoint_on_the_command_line_names_the_zone(typed, front_end):
    assert typed(f"onezone disable --endpoint {front_end.endpoint}", 0, 100).code == 0
    assert last_call(front_end) == ("one.zone.enable", 100, False)
