"""``onezone``: tables, messages and exit codes on the wire."""

import json

import pytest
import yaml

from oned import __version__
from oned.cli import programs
from oned.cli.programs.onezone.commands import onezone
from oned.template import Template, Vector
from tests.oned.cli.zone_answers import zone_xml

RAFT = (
    "<RAFT><SERVER_ID>0</SERVER_ID><STATE>{state}</STATE><TERM>1</TERM><VOTEDFOR>-1</VOTEDFOR>"
    "<COMMIT>3</COMMIT><LOG_INDEX>3</LOG_INDEX><LOG_TERM>1</LOG_TERM>"
    "<FEDLOG_INDEX>-1</FEDLOG_INDEX></RAFT>"
)


@pytest.fixture
def zone(front_end, monkeypatch, run):
    monkeypatch.setenv("ONE_XMLRPC", front_end.endpoint)
    body = zone_xml("http://localhost:2633/RPC2", [front_end.endpoint])
    front_end.answers["one.zone.info"] = body
    front_end.answers["one.zonepool.info"] = f"<ZONE_POOL>{body}</ZONE_POOL>"
    front_end.answers["one.zone.raftstatus"] = RAFT.format(state=3)
    return front_end


def test_list_layout(zone, run):
    zone.answers["one.zonepool.info"] = (
        f"<ZONE_POOL>{zone_xml('http://127.0.0.1:1/RPC2', number=100, name='other', state=1)}"
        f"{zone_xml(zone.endpoint)}</ZONE_POOL>"
    )
    result = run(onezone, "list")
    assert (result.code, result.err) == (0, "")
    assert result.out == (
        "C   ID NAME            ENDPOINT                                      FED_INDEX  STAT\n"
        "   100 other           http://127.0.0.1:1/RPC2                       -          off\n"
        f"*    0 OpenNebula      {zone.endpoint:<45} -1         on\n"
    )


@pytest.mark.parametrize(
    ("raft", "named"), [("<RAFT><ZONE_ID>100</ZONE_ID></RAFT>", 100), ("", "ZONE")]
)
def test_a_section_without_an_answer_names_the_zone_to_check(zone, run, raft, named):
    zone.answers["one.cluster.info"] = "<CLUSTER><ID>0</ID><NAME>a</NAME><TEMPLATE/></CLUSTER>"
    zone.answers["one.hostpool.info"] = "<HOST_POOL/>"
    if raft:
        zone.answers["one.zone.raftstatus"] = raft
    else:
        del zone.answers["one.zone.raftstatus"]
    assert run(programs.load("onecluster"), "show", "0").err.endswith(
        f"has a leader: onezone show {named}\n"
    )


def test_the_level_of_another_zone_is_not_answered_with_this_one(zone, run):
    zone.answers["one.zone.raftstatus"] = "<RAFT><ZONE_ID>100</ZONE_ID></RAFT>"
    zone.answers["one.zone.level"] = 5
    assert run(onezone, "level", "100").out == "5\n"
    result = run(onezone, "level", "0")
    assert (result.code, result.err) == (255, "This endpoint belongs to zone 100: add --zone 0\n")


def test_a_server_that_is_down_is_no_dead_end(zone, run):
    result = run(onezone, "list", "--endpoint", "http://127.0.0.1:1/RPC2")
    assert (result.code, result.out) == (255, "")
    assert "Connection refused. Start oned there, or name another server with" in result.err


def test_list_options(zone, run):
    assert run(onezone, "list", "-l", "ID,NAME", "--csv").out == "ID,NAME\n0,OpenNebula\n"
    assert run(onezone, "list", "-l", "name", "--no-header").out == "OpenNebula\n"
    semicolons = run(onezone, "list", "-l", "ID,STAT", "--csv", "--csv-del", ";", "--no-header")
    assert semicolons.out == "0;on\n"
    assert run(onezone, "list", "-l", "ID", "-f", "STAT=off", "--no-header").out == ""
    either = run(
        onezone, "list", "-l", "ID", "-f", "STAT=off,NAME~Neb", "--operator", "OR", "--no-header"
    )
    assert either.out == "   0\n"
    assert run(onezone, "list", "-l", "NAME", "-s", "NAME=4").out == "NAME\nOpen\n"
    assert run(onezone, "list", "--describe").out.startswith("CURRENT             : The zone that")


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (["-l", "NOPE"], "Column NOPE is not one of CURRENT, ID, NAME"),
        (["-f", "STAT"], 'The filter "STAT" is not COLUMN followed by'),
        (["-s", "NAME=x"], 'The size of NAME is a number, not "x".'),
        (["--csv", "--csv-del", "ab"], "The delimiter of CSV is one character."),
    ],
)
def test_wrong_list_options_are_refused(zone, run, options, message):
    result = run(onezone, "list", *options)
    assert (result.code, result.out) == (255, "")
    assert result.err.startswith(message)


def test_show_layout(zone, run):
    result = run(onezone, "show", "0")
    assert (result.code, result.err) == (0, "")
    lines = [line.rstrip() for line in result.out.splitlines()]
    assert lines == [
        "ZONE 0 INFORMATION",
        "ID                : 0",
        "NAME              : OpenNebula",
        "STATE             : ENABLED",
        "",
        "",
        "ZONE SERVERS",
        "ID NAME            ENDPOINT",
        f" 0 server-0        {zone.endpoint}",
        "",
        "HA & FEDERATION SYNC STATUS",
        "ID NAME            STATE      TERM       INDEX      COMMIT     VOTE  FED_INDEX",
        " 0 server-0        leader     1          3          3          -1    -1",
        "",
        "ZONE TEMPLATE",
        'ENDPOINT="http://localhost:2633/RPC2"',
    ]
    assert result.out.splitlines()[0] == "ZONE 0 INFORMATION".ljust(80)
    assert result.out.splitlines()[1] == "ID                : 0".ljust(40)


def test_show_tells_what_keeps_a_server_out_of_the_zone(zone, run):
    trouble = "refuses the data of server-1: history"
    status = RAFT.format(state=3).replace("</RAFT>", f"<TROUBLE>{trouble}</TROUBLE></RAFT>")
    zone.answers["one.zone.raftstatus"] = status
    lines = run(onezone, "show", "0").out.splitlines()
    at = lines.index(f"server-0 {trouble}")
    assert lines[at - 1].rstrip() == "TROUBLE"


def test_show_without_servers_has_no_server_tables(zone, run):
    zone.answers["one.zone.info"] = zone_xml("http://localhost:2633/RPC2", state=1)
    lines = [line.rstrip() for line in run(onezone, "show", "0").out.splitlines()]
    assert lines[3:6] == ["STATE             : DISABLED", "", "ZONE TEMPLATE"]


def test_show_marks_servers_that_do_not_answer_or_refuse(zone, run, refusal):
    zone.answers["one.zone.info"] = zone_xml("x", [zone.endpoint, "http://127.0.0.1:1/RPC2", ""])
    zone.answers["one.zone.raftstatus"] = refusal("[one.zone.raftstatus] no", 0x200)
    rows = run(onezone, "show", "0").out.splitlines()[14:17]
    assert [row.split() for row in rows] == [
        [str(at), f"server-{at}", "error", "-", "-", "-", "-", "-"] for at in range(3)
    ]


@pytest.mark.parametrize(
    ("number", "word"),
    [(0, "solo"), (1, "candidate"), (2, "follower"), (3, "leader"), (7, "error")],
)
def test_show_names_the_states(zone, run, number, word):
    zone.answers["one.zone.raftstatus"] = RAFT.format(state=number)
    assert run(onezone, "show", "0").out.splitlines()[12].split()[2] == word


def test_show_as_json_yaml_and_xml(zone, run):
    server = {
        "ENDPOINT": zone.endpoint,
        "ID": "0",
        "NAME": "server-0",
        "STATE": "3",
        "TERM": "1",
        "VOTEDFOR": "-1",
        "COMMIT": "3",
        "LOG_INDEX": "3",
        "FEDLOG_INDEX": "-1",
    }
    as_json = json.loads(run(onezone, "show", "0", "-j").out)
    assert as_json["ZONE"]["SERVER_POOL"] == {"SERVER": [server]}
    assert yaml.safe_load(run(onezone, "show", "0", "-y").out) == as_json
    xml = run(onezone, "show", "0", "-x").out
    assert f"<ENDPOINT><![CDATA[{zone.endpoint}]]></ENDPOINT>" in xml
    assert "<VOTEDFOR>-1</VOTEDFOR>" in xml
    listed = json.loads(run(onezone, "list", "--json").out)
    assert [item["ID"] for item in listed["ZONE_POOL"]["ZONE"]] == ["0"]


def test_server_add_sends_typed_parameters(zone, run):
    zone.answers["one.zone.addserver"] = 0
    result = run(
        onezone, "server-add", "OpenNebula", "--name", "server-1",
        "--rpc", "http://192.168.150.2:2633/RPC2", "--peer", "192.168.150.2:2635", "-v",
    )  # fmt: skip
    assert (result.code, result.out, result.err) == (0, "ZONE 0: server added\n", "")
    (call,) = (each for each in zone.calls if each[0] == "one.zone.addserver")
    _, session, number, template = call
    assert (session, number) == ("oneadmin:secret", 0)
    assert Template.parse(template).vector("SERVER") == Vector(
        {
            "NAME": "server-1",
            "ENDPOINT": "http://192.168.150.2:2633/RPC2",
            "ENDPOINT_PEER": "192.168.150.2:2635",
        }
    )


def test_server_add_warns_of_an_even_number_and_of_servers_in_error(zone, run):
    zone.answers["one.zone.addserver"] = 0
    gone = "http://127.0.0.1:1/RPC2"
    zone.answers["one.zone.info"] = zone_xml("", [zone.endpoint, gone, zone.endpoint, gone])
    result = run(onezone, "server-add", "0", "-n", "server-3", "-r", "http://127.0.0.1:1/RPC2")
    assert (result.code, result.out) == (0, "")
    assert "in error state: server-1. " in result.err  # the new one is not expected to answer
    assert "the zone has 4 servers now" in result.err


@pytest.mark.parametrize(
    ("servers", "failures"), [(2, "no failure"), (4, "only 1 failure"), (6, "only 2 failures")]
)
def test_server_add_says_how_many_failures_an_even_number_tolerates(zone, run, servers, failures):
    zone.answers["one.zone.addserver"] = 0
    zone.answers["one.zone.info"] = zone_xml("", [zone.endpoint] * servers)
    result = run(onezone, "server-add", "0", "-n", "server-1", "-r", "http://127.0.0.1:1/RPC2")
    assert f"tolerates {failures}. Add another one to tolerate {servers // 2}." in result.err


@pytest.mark.parametrize("options", [[], ["-n", "x"], ["-r", "http://a:1/RPC2"]])
def test_server_add_needs_name_and_endpoint(zone, run, options):
    result = run(onezone, "server-add", "0", *options)
    assert (result.code, result.out, zone.calls) == (255, "", [])
    for flag in ("-n, --name", "-r, --rpc", "-g, --grpc-endpoint"):
        assert flag in result.err


@pytest.mark.parametrize(
    ("option", "value"), [("-r", "192.168.1.1:2633"), ("--peer", "192.168.1.1")]
)
def test_server_add_refuses_wrong_addresses(zone, run, option, value):
    arguments = {"-r": "http://a:1/RPC2", "--peer": "a:1", option: value}
    result = run(
        onezone, "server-add", "0", "-n", "x", *(w for pair in arguments.items() for w in pair)
    )
    assert (result.code, zone.calls) == (255, [])
    assert f'"{value}": must be' in result.err


@pytest.mark.parametrize(
    ("command", "method", "message"),
    [
        ("server-del", "one.zone.delserver", "server deleted"),
        ("server-reset", "one.zone.resetserver", "server reset"),
    ],
)
@pytest.mark.parametrize("server", ["0", "server-0"])
def test_server_by_id_or_name(zone, run, command, method, message, server):  # noqa: PLR0917
    zone.answers[method] = 0
    result = run(onezone, command, "0", server, "-v")
    assert (result.code, result.out) == (0, f"ZONE 0: {message}\n")
    assert zone.calls[-1] == (method, "oneadmin:secret", 0, 0)
    assert run(onezone, command, "0", server).out == ""


def test_removal_lists_the_secrets_that_the_server_still_knows(zone, run):
    zone.answers["one.zone.delserver"] = 0
    told = run(onezone, "server-del", "0", "server-0").err
    for secret in ("keys of the servers", "CA", "API", "oneadmin", "serveradmin", "one_key"):
        assert secret in told
    del zone.answers["one.zone.delserver"]  # the call fails: nothing was removed
    assert "secrets" not in run(onezone, "server-del", "0", "5").err


@pytest.mark.parametrize(("words", "sent"), [(["server-0"], 0), (["0"], 0), ([], -1)])
def test_server_promote_says_who_leads(zone, run, words, sent):
    zone.answers["one.zone.transferleader"] = 2
    result = run(onezone, "server-promote", "0", *words)
    assert (result.code, result.out, result.err) == (0, "Server 2 leads zone 0.\n", "")
    assert zone.calls[-1] == ("one.zone.transferleader", "oneadmin:secret", 0, sent)


def test_unknown_server_name(zone, run):
    result = run(onezone, "server-del", "0", "nope")
    assert (result.code, result.err) == (255, "Server nope not found in zone 0.\n")


def test_enable_and_disable_take_ranges_and_names(zone, run):
    zone.answers["one.zone.enable"] = lambda number, _on: number
    assert run(onezone, "disable", "1,8..10,OpenNebula", "-v").out.splitlines() == [
        f"ZONE {number}: disable zone" for number in (1, 8, 9, 10, 0)
    ]
    assert run(onezone, "enable", "3", "-v").out == "ZONE 3: enable zone\n"
    sent = [call[2:] for call in zone.calls if call[0] == "one.zone.enable"]
    assert sent == [(1, False), (8, False), (9, False), (10, False), (0, False), (3, True)]


def test_list_of_objects_goes_on_after_a_refusal(zone, run, refusal):
    text = "[one.zone.delete] Error getting zone [2]."
    zone.answers["one.zone.delete"] = lambda number: number if number != 2 else refusal(text, 0x400)
    result = run(onezone, "delete", "1..3", "-v")
    told = "ZONE 1: deleted\nZONE 3: deleted\n"
    assert (result.code, result.out, result.err) == (255, told, f"{text}\n")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("nope", "ZONE named nope not found."),
        ("1..999999999", "The range 1..999999999 has more than 100000 ids."),
        (",", '"," names no ZONE.'),
    ],
)
def test_names_and_ranges_that_mean_nothing(zone, run, text, message):
    result = run(onezone, "delete", text)
    assert (result.code, result.err.splitlines()[0]) == (255, message)


def test_ambiguous_name(zone, run):
    body = zone_xml("x") + zone_xml("y", number=100)
    zone.answers["one.zonepool.info"] = f"<ZONE_POOL>{body}</ZONE_POOL>"
    result = run(onezone, "show", "OpenNebula")
    assert (result.code, result.err) == (255, "There are multiple ZONEs with name OpenNebula.\n")


def test_create_rename_and_update(zone, run, tmp_path):
    path = tmp_path / "zone.tmpl"
    path.write_text('NAME = "b"\nENDPOINT = "http://b:2633/RPC2"\n')
    for name, answer in (("allocate", 100), ("rename", 0), ("update", 0)):
        zone.answers[f"one.zone.{name}"] = answer
    assert run(onezone, "create", path).out == "ID: 100\n"
    assert run(onezone, "rename", "0", "c", "-v").out == "ZONE 0: renamed\n"
    assert run(onezone, "update", "0", path, "-v").out == "ZONE 0: modified\n"
    assert run(onezone, "update", "0", path, "--append").out == ""
    assert [call[0:1] + call[2:] for call in zone.calls] == [
        ("one.zone.allocate", path.read_text()),
        ("one.zone.rename", 0, "c"),
        ("one.zone.update", 0, path.read_text(), 0),
        ("one.zone.update", 0, path.read_text(), 1),
    ]


def test_set_writes_the_endpoint_file_or_prints_a_line(zone, run, tmp_path):
    line = 'export ONE_XMLRPC="http://localhost:2633/RPC2"\n'
    assert run(onezone, "set", "0", "-k").out == line
    assert run(onezone, "set", "0").code == 0
    path = tmp_path / ".one" / "one_endpoint"
    assert path.read_text() == "http://localhost:2633/RPC2\n"


@pytest.mark.parametrize(
    ("arguments", "first_line"),
    [
        (["server-del"], "Command server-del requires one parameter to run"),
        (["rename"], "Command rename requires one parameter to run"),
        (["delete"], "Command delete requires one parameter to run"),
        (["list", "x"], "Wrong number of arguments"),
        (["show", "0", "1"], "Wrong number of arguments"),
    ],
)
def test_wrong_number_of_arguments_shows_the_usage(run, arguments, first_line):
    result = run(onezone, *arguments)
    lines = result.err.splitlines()
    assert (result.code, result.out, lines[0]) == (255, "", first_line)
    assert "## USAGE" in lines
    assert lines[lines.index("## USAGE") + 1].startswith(arguments[0])
    assert "## OPTIONS" in lines


def test_usage_of_a_command(run):
    lines = run(onezone, "server-add", "--help").out.splitlines()
    assert lines[:3] == [
        "## USAGE",
        "server-add [<zoneid>]",
        "        Add an OpenNebula server to this zone.",
    ]
    assert "     -n, --name server_name      Zone server name" in lines
    assert "     -v, --verbose               Verbose mode" in lines


def test_usage_of_the_program(run):
    lines = run(onezone, "--help").out.splitlines()
    assert lines[:3] == ["## SYNOPSIS", "", "onezone <command> [<args>] [<options>]"]
    at = lines.index("* server-del [<zoneid>] <serverid>")
    assert lines[at + 1] == "        Delete an OpenNebula server from this zone."


@pytest.mark.parametrize("arguments", [["nope"], ["list", "--nope"]])
def test_mistyped_command_or_option(run, arguments):
    result = run(onezone, *arguments)
    assert (result.code, result.out) == (255, "")
    assert result.err


def test_nothing_asked_for_is_answered_with_help(run):
    result = run(onezone)
    assert (result.code, result.err) == (0, "")
    assert result.out == run(onezone, "--help").out


@pytest.mark.parametrize("arguments", [["-V"], ["list", "--version"]])
def test_version(run, arguments):
    result = run(onezone, *arguments)
    assert result.code == 0
    assert result.out.startswith(f"onezone {__version__}")
