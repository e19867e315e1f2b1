"""A federation of OpenNebula is imported zone by zone, and its slaves join the master again."""

import asyncio
import tempfile
from contextlib import contextmanager
from pathlib import Path

import pytest
from msgspec.structs import replace

from lab.opennebula import Database
from lab.opennebula.federation import add_zone, oned_conf, slave_of
from oned import fsck
from oned.controller import activator
from oned.importing.conversion import Request, convert
from oned.importing.staging import SourceError
from oned.model import activation
from oned.model.access.acl import ObjectType
from oned.model.calls.failures import Failure
from oned.model.common import dependents
from oned.resources.federation import imported, joining, serving, status, welcoming
from oned.storage import tables
from tests.oned.federation.scenarios import add_user, scenario
from tests.oned.federation.world import Refused

EAST, ANA, STAFF = 100, 2, 100
HOST_0, ONE = 0x21_0000_0000, 0x1_0000_0000


@pytest.fixture
def old():
    """The master's database. Its user ana may use host 0 of the zone east."""
    made = Database()
    made.user("ana", "secret", group=made.group("staff"))
    add_zone(made, "east")
    far = add_zone(made, "far", "far-1", "far-2")
    made.objects["ZONE"][far]["STATE"] = 1
    rule = {"userset": ONE | ANA, "resource": HOST_0, "rights": 3, "zone": ONE | EAST}
    made.rows["acl"].append({"oid": 5, **rule})
    hosts = {"HOST": {"ZONE_ID": EAST, "HOST_ID": 0}}
    made.add("VDC", "lab", GROUPS={STAFF}, HOSTS=hosts, TEMPLATE={})
    shop = {"ZONE_ID": EAST, "STATE": 0}
    secret = {"SECRET_ACCESS_KEY": "hidden"}
    market = made.add("MARKETPLACE", "shop", **shop, MARKET_MAD="s3", TEMPLATE=secret)
    app = {"ZONE_ID": EAST, "MARKETPLACE_ID": market, "STATE": 1, "TYPE": 1, "TEMPLATE": {}}
    made.objects["MARKETPLACE"][market]["MARKETPLACEAPPS"] = {
        made.add("MARKETPLACEAPP", "a", **app)
    }
    return made


def east_of(old):
    made = slave_of(old)
    made.vm("web", host=made.host("node", vm_mad="dummy"), owner=ANA)
    made.limits["user", ANA, "VM", None] = {"VMS": 5}
    return made


@contextmanager
def converted(directory, source, conf):
    folder = Path(tempfile.mkdtemp(dir=directory))
    source.write_sqlite(folder / "one.db")
    (folder / "oned.conf").write_text(conf or "")
    options = {"one_key": source.one_key, "old_config": conf and folder / "oned.conf"}
    with convert(Request(str(folder / "one.db"), **options), folder) as result:
        yield result


def findings(result):
    return [f"{it.severity}: {it.subject}: {it.problem}" for it in result.report.findings]


async def move_in(world, source, zone_id, *, activates=True):
    zone = world.add()
    zone.key_file.write_text(source.one_key)
    zone.session = "oneadmin:opennebula"

    def load():
        with converted(world.directory, source, oned_conf(zone_id)) as result:
            assert result.report.status == "ready", findings(result)
            for table in tables.REPLICATED:
                zone.rows(f"DELETE FROM {table}")
                for row in result.database.rows(f"SELECT * FROM {table}"):
                    zone.rows(f"INSERT INTO {table} VALUES ({','.join('?' * len(row))})", *row)
                zone.database.versions[table] += 1

    zone.fail_over(load)
    if activates:
        await zone("zone.activate", zone_id, False, "")
        await activator.run(zone.changes)
    return zone


async def join(slave, master, name="east"):
    await slave.decide(joining.check_joinable)
    await master.invite(name)
    applicant = replace(slave.applicant("secret"), former=await slave.decide(joining.claim))
    await slave.decide(
        joining.join, await master.decide(welcoming.admit, applicant), slave.credentials
    )


def reported(zone):
    return sorted(each.objects for each in status.lost_writes(zone.database))


def errors(zone):
    return [each.text for each in fsck.check(zone.database)]


def test_only_oned_conf_says_which_zone_a_database_is(tmp_path, old):
    with converted(tmp_path, old, oned_conf(101)) as result:
        assert result.report.zone_id == 101
        assert activation.read(result.database).front_ends == ("far-1", "far-2")
        market, *others = findings(result)
        assert "(shop): It belongs to zone 100, and takes new apps only there" in market
        assert others == [
            "note: ZONE 101 (far): Its servers are not imported: far-1, far-2.",
            "note: ZONE 101 (far): It was disabled, and is enabled so that it can be activated.",
            "note: ZONE 101 (far): This slave stands alone until it joins its master again.",
        ]
    with converted(tmp_path, old, None) as result:
        assert "is taken for that of zone 0" in findings(result)[-1]
    with converted(tmp_path, old, oned_conf(7)) as result:
        assert findings(result)[0].startswith("error: DATABASE: It has no zone 7")
    with converted(tmp_path, old, "FEDERATION = [ MODE = STANDALONE, ZONE_ID = 100 ]") as result:
        assert result.report.zone_id == 0
    with (
        pytest.raises(SourceError, match="MODE = SLAVE, but no number as its ZONE_ID"),
        converted(tmp_path, old, "FEDERATION = [ MODE = SLAVE ]"),
    ):
        pass


@scenario
async def test_a_slave_joins_with_its_id_objects_and_quotas(world, old, monkeypatch):
    monkeypatch.setattr(serving, "PAGE_ROWS", 3)
    master, slave = await move_in(world, old, 0), await move_in(world, east_of(old), EAST)
    assert errors(master) == errors(slave) == []
    assert await master.read("count(//SERVER) + sum(//STATE)", "zonepool.info") == "0"
    await slave("zone.update", EAST, "ENDPOINT=http://new:2633/RPC2 NOTE=mine", 1)
    await add_user(master, "later")
    await join(slave, master)
    await world.settle()
    assert (slave.status.role, slave.status.zone_id) == ("slave", EAST)
    assert slave.names() == ["oneadmin", "serveradmin", "ana", "later"]
    assert await master.read("concat(//ENDPOINT, //NOTE)", "zone.info", EAST) == (
        "http://new:2633/RPC2mine"
    )
    assert await slave.read("concat(//VM/VMS, //VM/VMS_USED)", "user.info", ANA) == "51"
    assert await master.read("//VM/VMS_USED", "user.info", ANA) == ""
    assert await slave.read("UNAME", "vm.info", 0) == "ana"
    assert await slave.read("concat(//ZONE_ID, //HOST_ID)", "vdc.info", 100) == "1000"
    assert await slave.read("ZONE_ID", "marketapp.info", 0) == "100"
    await master("host.allocate", "other", "dummy", "dummy", -1)
    await slave("host.info", 0, session="ana:secret")
    with pytest.raises(Refused, match="Not authorized"):
        await master("host.info", 0, session="ana:secret")
    assert errors(master) == errors(slave) == reported(slave) == []
    assert not imported.is_former_slave(slave.database)


@scenario
async def test_another_master_or_name_is_refused(world, old):
    slave = await move_in(world, east_of(old), EAST)
    inactive = await move_in(world, east_of(old), EAST, activates=False)
    master = await move_in(world, old, 0)
    for user in old.objects["USER"].values():
        user["TEMPLATE"]["TOKEN_PASSWORD"] = "other"
    for applying, joined, name, said in (
        (inactive, master, "east", "is not activated"),
        (slave, await move_in(world, old, 0), "east", "a slave of another OpenNebula federation"),
        (slave, world.add(), "east", "a slave of another OpenNebula federation"),
        (slave, master, "far", "the name far, but zone 100 is called east"),
    ):
        with pytest.raises(Failure, match=said):
            await join(applying, joined, name)
        assert applying.status.role == "standalone"
        assert len(joined.status.members) <= 1
    await join(slave, master)
    await world.settle(master, slave)


@scenario
async def test_rows_that_the_master_lacks_or_has_changed_are_reported(world, old):
    master, slave = await move_in(world, old, 0), await move_in(world, east_of(old), EAST)
    await add_user(slave, "local")
    await slave("acl.addrule", f"{ONE | ANA:x}", f"{HOST_0 | 1:x}", "1", f"{ONE | EAST:x}")
    await slave("vdc.addgroup", 100, 1)
    await master("user.delete", ANA)
    await master("vdc.update", 100, "A=1", 1)
    await join(slave, master)
    await world.settle()
    assert {
        "ACL rule 6 (#2 HOST/#1 USE #100): not in the master",
        "group 1 in VDC 100: not in the master",
        "user 2 (ana): not in the master",
        "user 3 (local): not in the master",
        "VDC 100 (lab): the master has another version",
    } <= set(reported(slave))
    assert [each[1:3] for each in status.orphans(slave.database)] == [(0, ANA)]
    assert errors(slave) == []


@pytest.mark.parametrize("is_reused", [False, True])
@pytest.mark.parametrize("is_deleted", [False, True])
@scenario
async def test_no_object_gets_another_owner_through_its_id(
    world, old, is_reused, is_deleted, monkeypatch
):
    """The master's database is older than the slave's, which has a further user and group."""
    east = east_of(old)
    bob = east.user("bob", "a-secret", group=east.group("team"))
    east.add("VMTEMPLATE", "plan", owner=bob, TEMPLATE={})
    master, slave = await move_in(world, old, 0), await move_in(world, east, EAST)
    if is_deleted:
        monkeypatch.setitem(dependents.DECLARED, ObjectType.USER, [])  # as in earlier releases
        await slave("user.delete", bob)
    if is_reused:
        assert (await add_user(master, "eve"), await master("group.allocate", "rivals")) == (3, 101)
    await join(slave, master)
    await asyncio.sleep(5)
    assert slave.status.is_copying
    assert "eve" not in slave.names()
    error = slave.federation.report()["error"]
    assert "template 0 of user 3 (bob), " in error
    assert "template 0 of group 101 (team)." in error
    await slave("template.chown", 0, 0, 0)
    await world.settle()
    assert any(each.startswith("group 101 (team)") for each in reported(slave))
