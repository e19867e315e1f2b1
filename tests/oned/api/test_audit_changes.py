"""What a record says about the differences that a call makes, and who may read that."""

import json
from dataclasses import replace

import pytest

from oned.model.accounts import passwords
from oned.model.accounts.users import User
from oned.model.audit import comparing, describing
from oned.model.calls.draft import Draft
from oned.model.tables.entry import Change
from oned.resources.zone import audit
from tests.oned.api.audit_trail import ANN, BOB, trail  # noqa: F401

# ruff: noqa: F811  # fixtures

PADDING = " ".join(f"A{number}=x" for number in range(500))


@pytest.fixture
def config(config):
    encrypted = {**config.encrypted_attributes, "USER": ("DOOR",)}
    return replace(config, encrypted_attributes=encrypted)


def account(kind, oid, name):
    return {"type": kind, "id": oid, "name": name}


async def change_by(trail, *call, **options):
    """Make a call, and return the first change in its record."""
    await trail.call(*call, **options)
    return (await trail.last())["changes"][0]


@pytest.mark.parametrize(
    ("call", "name", "difference"),
    [
        (("user.enable", 2, False), "enabled", {"old": True, "new": False}),
        (("user.update", 2, "EMAIL=ann@example.org", 1), "EMAIL", {"new": "ann@example.org"}),
        (("user.quota", 2, "DATASTORE=[ID=1, SIZE=9]"), "quota/DATASTORE/1/SIZE", {"new": "9"}),
        (("groupquota.update", "VM=[VMS=3]"), "default_group_quota/VM/VMS", {"new": "3"}),
        (("group.update", 0, "OIDC_GROUP=admins", 1), "OIDC_GROUP", {"new": "admins"}),
        (("group.addadmin", 1, 2), "admins", {"added": [account("user", 2, "ann")]}),
        (("vdc.delgroup", 0, 1), "groups", {"removed": [account("group", 1, "users")]}),
        (("vdc.addhost", 0, 0, -10), "hosts", {"added": ["all in zone 0"]}),
        (("cluster.rename", 0, "rack"), "name", {"old": "default", "new": "rack"}),
        (("datastore.chmod", 1, *[-1] * 7, 1, -1), "permissions", {"old": "640", "new": "642"}),
    ],
)
async def test_values_are_recorded(trail, call, name, difference):
    assert (await change_by(trail, *call))["values"] == {name: difference}


async def test_other_templates_have_only_names_and_usage_is_left_out(trail):
    await trail.call("user.quota", 2, "VM=[VMS=5]")
    vm = await trail.call("vm.allocate", "NAME=web CPU=1 MEMORY=64 A=1 B=2 C=3", True, who=ANN)
    assert [change["type"] for change in (await trail.last())["changes"]] == ["vm"]
    change = await change_by(trail, "vm.update", vm, 'A=1 B="</B><HUSH>" D=[E=hush]', 0)
    assert sorted(change.pop("changed")) == ["B", "C", "D"]
    assert change == account("vm", vm, "web")


@pytest.mark.parametrize(
    "attribute",
    [
        "TOKEN_PASSWORD=hush",
        "AWS_KEY=hush",
        "DB_PW=hush",
        "CREDENTIALS=[VALUE=hush]",
        "FIREEDGE=[TWO_FACTOR_AUTH_SECRET=hush]",
        'REPOSITORY="https://ann:hush@example.org"',
        'NOTE="password=hush"',
        "GITHUB=ghp_hush0123456789abcdefghij",
        f"NOTE={'hush-' * 100}",
    ],
)
async def test_what_looks_secret_is_only_named(trail, attribute):
    for noun, oid in (("user", 2), ("group", 1), ("vdc", 0), ("secgroup", 0)):
        change = await change_by(trail, f"{noun}.update", oid, attribute, 1)
        assert attribute.partition("=")[0] in {name.split("/")[0] for name in change["changed"]}
    await trail.call("user.delete", 2)
    assert "hush" not in json.dumps(await trail.read())


async def test_a_new_password_is_named_and_a_converted_one_is_not(trail, database):
    assert (await change_by(trail, "user.passwd", 2, "another-word"))["changed"] == ["password"]
    user = User.load(database, 2)
    before = user.row()
    digest = user.password
    user.password = passwords.HashInput.seeded(digest, "salt").compute()

    def convert(call):
        with Draft(call) as draft:
            draft.replace(User.KIND.rows, (2,), before, user.row())

    await trail.server.changes.decide(convert)
    records = await trail.read()
    assert (records[-1]["call"], records[-1].get("changes")) == ("convert", None)
    assert digest not in json.dumps(records)


async def test_an_attribute_from_before_its_encryption_is_only_named(trail, database):
    user = User.load(database, 2)
    user.template.set("DOOR", "hush")
    database.apply(Change((user.update(),)))
    assert "DOOR" in (await change_by(trail, "user.delete", 2))["changed"]
    assert "hush" not in json.dumps(await trail.read())


async def test_padding_hides_no_right(trail):
    dn = f"cn=admins,{' ' * 1000}dc=example"
    change = await change_by(trail, "group.update", 0, f'{PADDING} OIDC_GROUP=a TEAM="{dn}"', 1)
    assert (change["values"]["OIDC_GROUP"], change["values"]["TEAM"]) == ({"new": "a"}, {"new": dn})
    assert change["more"] == 500 - 2 * comparing.ATTRIBUTES_MAX
    rules = [f"RULE=[PROTOCOL=TCP, RULE_TYPE=inbound, RANGE={port}]" for port in range(1, 300)]
    change = await change_by(trail, "secgroup.update", 0, " ".join([PADDING, *rules]), 0)
    assert len(change["values"]["rules"]["added"]) == len(rules)
    network = await trail.call("vn.allocate", "NAME=n VN_MAD=bridge", -1)
    change = await change_by(trail, "vn.update", network, f"{PADDING} EXPLICIT_ACCESS=YES", 1)
    assert change["changed"][0] == "EXPLICIT_ACCESS"
    assert len(change["changed"]) == comparing.ATTRIBUTES_MAX + 1


async def test_records_and_pages_have_a_limited_size(trail, monkeypatch):
    monkeypatch.setattr(describing, "RECORD_MAX", 1000)
    monkeypatch.setattr(audit, "PAGE_CHARACTERS", 1)
    error = await trail.call("group.update", 0, f"OIDC_GROUP={'x' * 1000}", 1, succeeds=False)
    assert "Change fewer rights" in error
    assert (await trail.call("zone.audit")).count("\n") == 1
    assert [record["id"] for record in await trail.read()] == [1, 2, 3]


async def test_every_object_of_a_handover_is_found(trail, monkeypatch):
    monkeypatch.setattr(comparing, "OBJECTS_MAX", 3)
    documents = [await trail.call("document.allocate", "NAME=d", 1, who=ANN) for _ in range(5)]
    await trail.call("user.handover", 2, 3, -1)
    for oid in documents:
        record = (await trail.read(-1, "document", oid))[-1]
        owners = {"old": account("user", 2, "ann"), "new": account("user", 3, "bob")}
        assert record["changes"][oid]["values"] == {"owner": owners}
    assert "bob" not in json.dumps(await trail.read(who=ANN))
    assert await trail.read(-1, "user:bob", who=ANN) == []


async def test_a_damaged_row_can_be_replaced(trail, database):
    row = User.load(database, 2).row()
    database.rows("UPDATE user_pool SET body = '<USER' WHERE oid = 2")
    await trail.server.changes.decide(lambda call: call.change(User.KIND.rows.update(row)))
    assert "unreadable" in (await trail.last())["changes"][0]["changed"]


async def test_the_command_says_who_made_an_administrator(trail, typed):
    await trail.call("user.addgroup", 3, 0)
    await trail.call("user.addgroup", 2, 0, who=BOB)
    for uid in (2, 3):
        await trail.call("user.delete", uid)
    await trail.call("user.allocate", "ann", "another-word", "core", [])
    await trail.call("user.update", 4, 'NOTE="a\n\x9b"', 1)
    promotion = (
        "Z bob (3): one.user.addgroup\n"
        "  user ann (2): became an administrator; groups added: oneadmin (0)\n"
    )
    for option in (("--by", "bob"), ("--object", "group:oneadmin"), ("--object", "user:ann")):
        _, output, _ = await typed("onezone", "audit", "--text", *option)
        assert promotion in output
    assert "user ann (4): created" in output
    assert output.endswith('NOTE: unset -> "a\\n\\x9b"\n')
    assert "not found" in (await typed("onezone", "audit", "--by", "nobody"))[2]


async def test_a_groups_administrator_sees_nothing_of_other_groups(trail):
    other = await trail.call("group.allocate", "hidden-group", True)
    await trail.call("group.addadmin", 1, 2)
    after = str((await trail.last())["id"])
    template = await trail.call("template.allocate", "NAME=t CPU=1 MEMORY=64", who=BOB)
    await trail.call("user.addgroup", 3, other)
    elsewhere = "bob:" + await trail.call("user.login", "bob", "", 60, other, who=BOB)
    await trail.call("template.chmod", template, *[-1] * 6, 1, -1, -1)
    await trail.call("template.instantiate", template, "hidden-vm", True, who=elsewhere)
    await trail.call("group.addadmin", other, 3)
    await trail.call("user.quota", 3, "VM=[VMS=5]")
    await trail.call("template.lock", template, 3, who=BOB)
    await trail.call("template.chown", template, -1, other)
    await trail.call("template.rename", template, "hidden-name")
    records = await trail.read(who=ANN, after=after)
    assert [record["call"].removeprefix("one.") for record in records] == [
        *("template.allocate", "template.chmod", "user.quota", "template.lock", "template.chown")
    ]
    assert "hidden" not in json.dumps(records)
    assert {record["address"] for record in records} == {""}
    await trail.call("group.deladmin", 1, 2)
    assert await trail.read(-1, "template", who=ANN) == []


async def test_a_refusal_does_not_reveal_the_objects_name(trail):
    oid = await trail.call("document.allocate", "NAME=hidden", 1, who=BOB)
    await trail.call("document.delete", oid, who=ANN, succeeds=False)
    assert "hidden" not in json.dumps(await trail.read(who=ANN))
    assert await trail.read(-1, "document:hidden", who=ANN) == []
    assert len(await trail.read(-1, "document:hidden")) == 2


@pytest.mark.parametrize(
    ("driver", "old", "new"),
    [
        ("ldap", "uid=ann,dc=org", "CN=Eve%20E,OU=staff,O=x"),
        ("oidc", "https://example.org/realm#1", "https://example.org/realm#2"),
    ],
)
async def test_a_link_is_recorded_but_no_password_or_hash(trail, driver, old, new):
    for password in ("", "hush", "hush=1,a#b"):
        change = await change_by(trail, "user.chauth", 2, driver, password)
        assert "identity" not in change.get("values", {})
    assert (await change_by(trail, "user.passwd", 2, old))["values"] == {"identity": {"new": old}}
    change = await change_by(trail, "user.chauth", 2, driver, new)
    assert change["values"] == {"identity": {"old": old, "new": new}}
