"""Two zones of one real server each, from the refusals of a join to an expulsion."""

import re
import time
import urllib.request
from dataclasses import replace

import pytest

from oned.cli.client import ApiError, Client
from oned.model.federation.joining import Token
from tests.oned.processes.federated import Zone, conf, listens, until

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]


@pytest.fixture
def zones(tmp_path):
    made = Zone(tmp_path / "west", 1), Zone(tmp_path / "east", 1)
    try:
        for zone in made:
            zone.up()
        yield made
    finally:
        for zone in made:
            if (zone.directory / "zone.json").exists():
                zone.down()


def refusal(zone: Zone, method: str, *parameters) -> str:
    with pytest.raises(ApiError) as caught:
        zone.call(method, *parameters)
    return str(caught.value)


def check(zone: Zone, vector: str, code: int) -> str:
    """Run ``oned check`` on the zone's database, with another FEDERATION vector."""
    path = conf(zone).with_name("other.conf")
    path.write_text(f"FEDERATION = [ SERVER_ID = AUTO, {vector} ]\n{conf(zone).read_text()}")
    variables = {"ONED_VAR": str(path.with_name("var")), "ONED_SERVER_NAME": "server-0"}
    return zone.run("oned", "check", "-c", path, code=code, **variables)


def expect_refused_joins(master: Zone, slave: Zone) -> None:
    assert not listens(master)
    password = master.session.partition(":")[2]
    expired, token = (
        Token.parse(master.call("federation.invite", *it)) for it in (("old", 1), ("east", 600))
    )
    until(lambda: listens(master))
    time.sleep(2)
    before = [zone.last_change() for zone in (master, slave)]
    for given, said in (
        ((str(token)[:-9], password), "This is no token"),
        ((str(replace(token, secret="0" * 32)), password), "does not know this token"),
        ((str(expired), password), "expired"),
        ((str(replace(token, fingerprint="0" * 64)), password), "a foreign certificate"),
        ((str(token), "wrong"), "oneadmin has another password in the master"),
    ):
        with pytest.raises(ApiError, match=said) as caught:
            slave.call("federation.join", *given)
        assert caught.value.kind == "refused"
        assert (caught.value.attribute == "password") == (given[1] == "wrong")
    assert [zone.last_change() for zone in (master, slave)] == before

    user = slave.call("user.allocate", "own", "a-secret", "")
    assert "own" in refusal(slave, "federation.join", str(token), password)
    with pytest.raises(ApiError, match="Only the group oneadmin"):
        Client(slave.leader()["endpoint"], "own:a-secret").call("one.federation.invite", "x", 60)
    slave.call("user.delete", user)
    assert "contradicts a standalone zone" in check(slave, "MODE = SLAVE, ZONE_ID = 100", 1)
    assert (slave.role(), listens(slave)) == ("standalone", False)


def expect_shared_app(master: Zone, slave: Zone) -> None:
    store = slave.call("datastore.allocate", "NAME=d DS_MAD=dummy TM_MAD=dummy", -1)
    image = slave.call("image.allocate", "NAME=os SIZE=1 TYPE=DATABLOCK", store, True)
    until(lambda: slave.texts("STATE", "image.info", image) == ["1"])
    web = "NAME=web MARKET_MAD=http BASE_URL=http://127.0.0.1:8 PUBLIC_DIR=/srv"
    market = slave.call("market.allocate", web)
    app = slave.call("marketapp.allocate", f"NAME=app ORIGIN_ID={image}", market)
    until(lambda: master.texts("STATE", "marketapp.info", app) == ["1"])
    master.call("marketapp.delete", app)
    until(lambda: not slave.texts("MARKETPLACEAPPS/ID", "market.info", market))


def rejoin(zone: Zone, master: Zone, *options: str, code: int = 0) -> str:
    def is_silent() -> bool:
        return not master.texts("ZONE[ID=0][CONTACT < 7]/ID", "federation.status")

    until(is_silent)
    token = master.run("onezone", "federation", "invite", "OpenNebula").strip()
    return zone.run("onezone", "federation", "join", token, *options, code=code)


def expect_return_with_accounts(zone: Zone, master: Zone, carol: int) -> None:
    as_carol = Client(zone.leader()["endpoint"], "carol:a-secret")
    vm = as_carol.call("one.vm.allocate", "NAME=kept CPU=1 MEMORY=64", True)
    master.call("user.allocate", "carol", "another-word", "")
    refused = rejoin(zone, master, code=255)
    assert f"\n  user {carol} (carol): the master has user 4 (carol)\n" in refused
    assert "Zone 0 is a slave" in rejoin(zone, master, "--keep-accounts")
    assert zone.users() == master.users()
    assert zone.texts("UID", "vm.info", vm) == [str(carol)]
    adopted = Client(zone.leader()["endpoint"], "carol-OpenNebula:a-secret")
    assert "<UNAME>carol-OpenNebula</UNAME>" in adopted.call("one.vm.info", vm)


def test_a_zone_joins_takes_over_and_expels_its_former_master(zones):
    master, slave = zones
    master.call("user.allocate", "alice", "a-secret", "")
    expect_refused_joins(master, slave)

    token = master.run("onezone", "federation", "invite", "east").strip()
    join = ("onezone", "federation", "join", "--master-auth", master.directory / "one_auth")
    own = slave.session
    # The second time as if the command had died before it wrote the file.
    for argument in ("-", token):
        (slave.directory / "one_auth").write_text(own)
        assert "Zone 100 is a slave" in slave.run(*join, argument, stdin=token)
        assert slave.session == master.session
    assert slave.users() == ["alice", "oneadmin", "serveradmin"]
    files = [zone.directory / "server-0/var/.one/sunstone_auth" for zone in zones]
    until(lambda: files[0].read_text() == files[1].read_text())
    for fitting in ("MODE = SLAVE, ZONE_ID = 100", "MODE = MASTER, ZONE_ID = 0"):
        check(slave, fitting, 0)
    assert "contradicts a slave zone with the ID 100" in check(slave, "MODE=SLAVE, ZONE_ID=7", 1)

    master.run("oneuser", "create", "bob", "a-secret", "--zone", "east")
    assert master.users() == slave.users() == ["alice", "bob", "oneadmin", "serveradmin"]
    (index,) = master.texts("FEDLOG_INDEX", "zone.raftstatus")
    assert len(re.findall(rf"/RPC2 +{index} +on", master.run("onezone", "list"))) == 2
    assert re.search(r"100 east +slave", master.run("onezone", "federation", "status"))
    for zone, *named in ((slave,), (master, "east")):
        assert "east: no problems found" in zone.run("onezone", "check", *named)
    shown = slave.texts("FEDERATION/*[self::MODE or self::ZONE_ID]", "system.config")
    assert shown == ["SLAVE", "100"]
    with urllib.request.urlopen(slave.leader()["admin_endpoint"] + "/metrics") as answer:
        assert b'oned_federation_role{role="slave"} 1.0' in answer.read()

    expect_shared_app(master, slave)

    assert "--confirm" in slave.run("onezone", "federation", "promote", "--force", code=255)
    assert "Zone 100 is the master" in slave.run("onezone", "federation", "promote")
    until(lambda: master.role() == "slave")
    slave.run("onezone", "federation", "expel", "0")
    until(lambda: "not a member" in "".join(master.texts("ERROR", "federation.status")))
    until(lambda: "refuses it" in master.run("onezone", "federation", "status"))
    assert "Zone 0 is a slave" in rejoin(master, slave)

    assert "Zone 0 stands alone" in master.run("onezone", "federation", "leave")
    carol = master.call("user.allocate", "carol", "a-secret", "")
    until(lambda: not listens(master))
    assert "carol" not in slave.users()
    expect_return_with_accounts(master, slave, carol)
