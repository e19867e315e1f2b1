"""A command acts on the zone that its user means, or refuses. Two zones of one real server each."""

import base64
import re
import shutil
from functools import partial

import pytest

from oned.cli.client import Client
from oned.cli.programs.onemarketapp.exporting import Export
from oned.cli.toolkit.session import Session
from tests.oned.processes.federated import Zone, conf, until

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

FAILED = 255


@pytest.fixture
def zones(tmp_path):
    made = west, east = Zone(tmp_path / "west", 1), Zone(tmp_path / "east", 1)
    try:
        west.up()
        east.directory.mkdir(exist_ok=True)
        shutil.copy(west.directory / "one_auth", east.directory)
        east.up()
        token = west.call("federation.invite", "east", 600)
        east.call("federation.join", token, west.session.partition(":")[2])
        until(lambda: east.texts("COPYING", "federation.status") == ["0"])
        yield made
    finally:
        for zone in made:
            if (zone.directory / "zone.json").exists():
                zone.down()


def states(zone: Zone, *words: str) -> list[str]:
    return sorted(zone.run("onezone", "list", "-l", "ID,STAT", "--csv", *words).split()[1:])


def expect_names_of_the_named_zone(west: Zone, east: Zone) -> None:
    for zone, names in ((west, ("gold", "tin")), (east, ("tin", "gold"))):
        for name in names:
            zone.call("cluster.allocate", name)
    vdc = west.call("vdc.allocate", "NAME=v")
    west.run("onevdc", "addcluster", "v", "east", "gold")
    east.run("onevdc", "addcluster", "v", "0", "gold")
    assert west.texts("CLUSTERS/CLUSTER/*", "vdc.info", vdc) == ["0", "100", "100", "101"]
    west.call("host.allocate", "only-west", "dummy", "dummy", -1)
    said = west.run("onevdc", "addhost", "v", "east", "only-west", code=FAILED)
    assert re.search("Zone 100 was asked .* not found", said)


def expect_a_note_on_an_app_of_another_zone(west: Zone, east: Zone, capsys) -> None:
    web = "NAME=web MARKET_MAD=http BASE_URL=http://127.0.0.1:8 PUBLIC_DIR=/srv"
    text = base64.b64encode(b"CPU=1 MEMORY=64 NIC=[NETWORK_ID=3]").decode()
    app = f'NAME=app TYPE=VMTEMPLATE ORIGIN_ID=-1 APPTEMPLATE64="{text}"'
    oid = east.call("marketapp.allocate", app, east.call("market.allocate", web))
    for zone in (west, east):
        session = Session(partial(Client, zone.leader()["endpoint"], zone.session))
        found = session.document("one.marketapp.info", oid)
        Export(session, 1, -1).run(found, "copy", "copy", -1, only_image=False)
        said = capsys.readouterr().err
        assert ("from zone 100, and its template has NETWORK_ID = 3" in said) == (zone is west)


def expect_server_commands_to_stay(west: Zone, east: Zone, machine) -> None:
    """``onezone set east`` is in effect on a machine that has west's server."""
    (machine / "etc").mkdir(parents=True)
    (machine / "etc" / "oned.conf").symlink_to(conf(west))
    here = {"ONE_LOCATION": str(machine), "ONE_XMLRPC": ""}
    show = ("onedb", "show-body", "cluster", "--id", "100")
    assert "gold" in west.run(*show, **here)
    assert "tin" in west.run(*show, "--endpoint", east.leader()["endpoint"], **here)
    assert "tin" in west.run(*show, **here | {"ONE_LOCATION": str(machine / "no-server")})
    exported = here | {"ONE_XMLRPC": east.leader()["endpoint"]}
    assert "ONE_XMLRPC leads to zone 100" in west.run(*show, code=FAILED, **exported)

    for zone in (west, east):
        zone.run(
            "onedb", "change-body", "cluster", "--id", "0", "/CLUSTER/VNETS/ID", "7", "--append"
        )
    repair = ("onedb", "fsck", "--repair", "-c", conf(west))
    west.run(*repair, code=1, ONE_XMLRPC="")
    assert [zone.texts("VNETS/ID", "cluster.info", 0) for zone in (west, east)] == [[], ["7"]]


def test_commands_act_on_the_zone_that_is_meant(zones, tmp_path, capsys):
    west, east = zones
    expect_names_of_the_named_zone(west, east)
    expect_a_note_on_an_app_of_another_zone(west, east, capsys)

    assert "ONE_XMLRPC is set" in west.run("onezone", "set", "east", code=FAILED)
    assert not (west.directory / ".one" / "one_endpoint").exists()
    west.run("onezone", "set", "east", "--endpoint", west.leader()["endpoint"], ONE_XMLRPC="")
    assert "tin" in west.run("onecluster", "show", "100", ONE_XMLRPC="")
    expect_server_commands_to_stay(west, east, tmp_path / "machine")

    west.call("zone.update", 100, f'ENDPOINT="{west.leader()["endpoint"]}"', 1)
    assert "belongs to zone 0" in west.run("onevm", "list", "--zone", "east", code=FAILED)
    assert states(west) == ["0,on", "100,err"]
    west.call("zone.update", 100, f'ENDPOINT="{east.leader()["endpoint"]}"', 1)

    west.call("user.allocate", "alice", "a-secret", "")
    east.call("zone.enable", 100, False)
    assert states(west, "--user", "alice", "--password", "a-secret") == ["0,on", "100,off"]
    east.down()
    assert states(west) == ["0,on", "100,err"]
    assert "by its ID" in west.run("onevdc", "delcluster", "v", "east", "gold", code=FAILED)
    west.run("onevdc", "delcluster", "v", "east", "101")
    assert "gold" in west.run("onecluster", "show", "100", "--zone", "0", ONE_XMLRPC="")
    west.run("onezone", "set", "0", ONE_XMLRPC="")
    assert "gold" in west.run("onecluster", "show", "100", ONE_XMLRPC="")
