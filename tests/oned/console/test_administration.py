"""The console's forms for accounts, networks, security groups and templates, over HTTP."""

import base64
import hashlib
import textwrap

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from oned.model.accounts import passwords, users
from oned.model.tables.entry import Change
from oned.template import Template, Vector
from tests.oned.api.conftest import Client
from tests.oned.console.browser import describe, submit

_PAIR = Ed25519PrivateKey.from_private_bytes(bytes(32))
_OPENSSH = serialization.Encoding.OpenSSH, serialization.PublicFormat.OpenSSH
KEY = _PAIR.public_key().public_bytes(*_OPENSSH).decode()
BLOB = KEY.split()[1]
EXPORTED = "\r\n".join(
    (
        *("---- BEGIN SSH2 PUBLIC KEY ----", 'Comment: "me"', *textwrap.wrap(BLOB, 64)),
        "---- END SSH2 PUBLIC KEY ----",
    )
)


async def shown(browser, view, oid=-1):
    return (await browser.view(view=view, id=oid))["data"]


@pytest.mark.parametrize("text", [f"{KEY} me", f"\ufeff# mine\r\n\r\n  {KEY} me \r\n", EXPORTED])
async def test_an_ssh_key_is_stored_as_openssh_reads_it(alice, one, text):
    await one("user.update", 2, "KEPT=yes", 1)
    assert (await submit(alice, "user-ssh-key", 2, SSH_PUBLIC_KEY=text))["id"] == 2
    stored = (await one("user.info", 2)).TEMPLATE
    assert (stored["SSH_PUBLIC_KEY"], stored["KEPT"]) == (f"{KEY} me", "yes")
    digest = base64.b64encode(hashlib.sha256(base64.b64decode(BLOB)).digest()).decode()[:-1]
    key = {"type": "ssh-ed25519", "fingerprint": f"SHA256:{digest}", "comment": "me"}
    assert (await shown(alice, "user"))["keys"] == [key]
    await submit(alice, "user-ssh-key", 2, SSH_PUBLIC_KEY="")
    assert (await shown(alice, "user"))["keys"] == []


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        (KEY[:-8], "cut off"),
        (f"{KEY}\nhello", "Key 2"),
        ("-----BEGIN OPENSSH PRIVATE KEY-----\nsecret", "private key"),
    ],
)
async def test_what_is_no_public_key_is_refused_and_not_quoted(alice, database, text, reason):
    applied, answer = database.applied, await submit(alice, "user-ssh-key", 2, SSH_PUBLIC_KEY=text)
    assert (answer["field"], database.applied) == ("SSH_PUBLIC_KEY", applied)
    assert reason in answer["error"]
    assert "secret" not in answer["error"]


async def test_a_new_password_needs_the_old_one_and_ends_the_login(admin, alice):
    new = {"PASSWORD": "better-word", "REPEATED": "better-word"}
    for field, values in {
        "CURRENT": new | {"CURRENT": "wrong"},
        "REPEATED": new | {"CURRENT": "a-secret", "REPEATED": "bettre-word"},
    }.items():
        assert (await submit(alice, "user-password", 2, **values))["field"] == field
    assert "You may not" in (await submit(alice, "user-password", 0, **new))["error"]
    assert (await submit(alice, "user-password", 2, CURRENT="a-secret", **new))["id"] == 2
    assert not await alice.is_in()
    assert (await alice.log_in("alice", "better-word")).ok
    await submit(admin, "user-password", 2, PASSWORD="reset-word", REPEATED="reset-word")
    assert (await alice.log_in("alice", "reset-word")).ok


async def test_the_old_password_is_checked_against_a_slow_hash(alice, database):
    user = users.by_name(database, "alice")
    user.password = passwords.HashInput.seeded(user.password, "seed").compute()
    database.apply(Change((user.update(),)))
    new = {"PASSWORD": "better-word", "REPEATED": "better-word"}
    assert (await submit(alice, "user-password", 2, CURRENT="wrong", **new))["field"] == "CURRENT"
    assert (await submit(alice, "user-password", 2, CURRENT="a-secret", **new))["id"] == 2


async def test_a_new_tenant_can_work_within_a_quota(admin, one):
    gid = (await submit(admin, "group-create", NAME="web"))["id"]
    values = {"NAME": "bob", "PASSWORD": "password", "REPEATED": "password", "GROUP": str(gid)}
    uid = (await submit(admin, "user-create", **values))["id"]
    assert (await submit(admin, "user-create", **values))["field"] == "NAME"
    await one("user.quota", uid, "VM=[RUNNING_VMS=7]")
    assert (await submit(admin, "user-quota-vm", uid, MEMORY="lots"))["field"] == "MEMORY"
    await submit(admin, "user-quota-vm", uid, MEMORY="2G")
    await submit(admin, "user-quota-datastore", uid, ID="1", IMAGES="3")
    bob = Client(int(admin.origin.rpartition(":")[2]), "bob:password")
    await bob("vm.allocate", "CPU=1 MEMORY=64", True)
    rows = (await shown(admin, "user", uid))["quotas"]
    limits = {it["metric"]: (it["used"], it["limit"]) for it in rows if it["limit"]}
    assert (limits["MEMORY"], limits["IMAGES"], limits["RUNNING_VMS"][1]) == ((64, 2048), (0, 3), 7)
    (row,) = (await admin.view(view="users", search="bob"))["data"]["rows"]
    assert (row["vms"], row["memory_mb"], row["group_name"]) == (1, 64, "web")

    await one("group.update", gid, "VM_MANAGE_OPERATIONS=migrate", 1)
    for answer, expected in (("YES", "migrate, backup, restore"), ("NO", "migrate")):
        await submit(admin, "group-backups", gid, ALLOWED=answer)
        assert (await one("group.info", gid)).TEMPLATE["VM_MANAGE_OPERATIONS"] == expected


async def test_an_administrator_turns_filtering_on_open_vswitch_off(admin):
    values = {"NAME": "switch", "VN_MAD": "ovswitch", "IP": "10.9.0.2", "SIZE": "9"}
    oid = (await submit(admin, "vn-create", **values))["id"]
    assert (await shown(admin, "network", oid))["is_filtered"]
    await submit(admin, "vn-edit", oid, OVS_FILTERING="NO")
    assert not (await shown(admin, "network", oid))["is_filtered"]


async def test_a_network_is_created_edited_shared_and_deleted(admin, alice, one):
    values = {"NAME": "lan", "VN_MAD": "802.1Q", "PHYDEV": "eth0", "IP": "10.0.0.2", "SIZE": "9"}
    assert (await submit(admin, "vn-create", **values, GATEWAY="x"))["field"] == "GATEWAY"
    assert "You may not" in (await describe(alice, "vn-create", **values))["refusal"]["text"]
    oid = (await submit(admin, "vn-create", **values, DNS="10.0.0.1"))["id"]
    group = str((await submit(admin, "secgroup-create", NAME="web"))["id"])
    await submit(admin, "vn-edit", oid, GATEWAY="10.0.0.1", DNS="", SECURITY_GROUPS=group)
    await submit(admin, "vn-add-range", oid, IP="2001:db8::2", SIZE="5")
    await submit(admin, "vn-remove-range", oid, item=0)
    await submit(admin, "vn-share", oid, USERS="everybody", ALSO="")
    found = await shown(alice, "network", oid)
    assert (found["gateway"], found["dns"]) == ("10.0.0.1", "")
    assert found["security_groups"] == [{"id": 100, "name": None}]
    assert (await shown(admin, "network", oid))["security_groups"][0]["name"] == "web"
    assert (found["shared_with"], found["may_manage"]) == ("everybody", False)
    assert [(it["first"], it["size"]) for it in found["ranges"]] == [("2001:db8::2", 5)]
    assert found["vlan"]
    await submit(admin, "vn-delete", oid)
    assert (await one("vnpool.info", -2, -1, -1)).VNET == []


async def test_a_rule_is_edited_without_touching_the_others(alice, one):
    oid = (await submit(alice, "secgroup-create", NAME="web", DESCRIPTION='a "b"'))["id"]
    labelled = "RULE=[NAME=ping, PROTOCOL=icmp, RULE_TYPE=inbound, IP=10.0.0.3, SIZE=4]"
    await one("secgroup.update", oid, labelled, 1)
    for field, text in (("RANGE", "22;23"), ("RANGE", "70000"), ("IP", "10.0.0.1/24")):
        assert (await submit(alice, "secgroup-rule", oid, **{field: text}))["field"] == field
    await submit(alice, "secgroup-rule", oid, RANGE="22", IP="192.0.2.0/24")
    group = await shown(alice, "secgroup", oid)
    assert (group["may_manage"], (await shown(alice, "secgroup", 0))["may_manage"]) == (True, False)
    ping, ssh = group["rules"]
    assert (ping["addresses"], ssh["addresses"]) == ("10.0.0.3-10.0.0.6", "192.0.2.0/24")
    await submit(alice, "secgroup-rule", oid, item=ping["id"], ICMP_TYPE="8")
    await submit(alice, "secgroup-delete-rule", oid, item=ssh["id"])
    for stale in (ping, ssh):
        answer = await submit(alice, "secgroup-delete-rule", oid, item=stale["id"])
        assert "changed or deleted" in answer["error"]
    stored = (await one("secgroup.info", oid)).TEMPLATE
    assert stored["DESCRIPTION"] == 'a "b"'
    assert dict(stored["RULE"]) == {
        **{"NAME": "ping", "PROTOCOL": "ICMP", "RULE_TYPE": "INBOUND"},  # noqa: PIE800
        **{"IP": "10.0.0.3", "SIZE": "4", "ICMP_TYPE": "8"},  # noqa: PIE800
    }


async def test_a_secret_is_not_shown_and_survives_an_edit(alice, one):
    oid = await one("template.allocate", "NAME=t CPU=1 MEMORY=1 CONTEXT=[PASSWORD=hunter2]")
    await one("template.chown", oid, 2, 1)
    text = (await describe(alice, "template-edit", oid))["fields"][0]["value"]
    assert "hunter2" not in text + (await shown(alice, "template-text", oid))["text"]
    assert (await submit(alice, "template-edit", oid, TEXT=f"{text}\nVCPU=2"))["id"] == oid
    stored = (await one("template.info", oid, False, True)).TEMPLATE
    assert (stored["CONTEXT"]["PASSWORD"], stored["VCPU"]) == ("hunter2", "2")


async def test_a_template_is_created_and_edited_as_text(alice, one):
    note = 'a "b" \\ <c>\nCPU=9'
    values = {"NAME": "small", "DESCRIPTION": note, "VCPU": "2", "MEMORY": "2 GB"}
    oid = (await submit(alice, "template-create", **values))["id"]
    text = (await describe(alice, "template-edit", oid))["fields"][0]["value"]
    assert (await submit(alice, "template-edit", oid, TEXT="DISK=["))["field"] == "TEXT"
    await submit(alice, "template-edit", oid, TEXT=f"{text}\nLABELS=web")
    found = Template.parse((await shown(alice, "template-text", oid))["text"])
    assert [found.get(it) for it in ("DESCRIPTION", "CPU", "MEMORY", "LABELS")] == [
        note,
        "2",
        "2048",
        "web",
    ]
    assert found.vector("GRAPHICS") == Vector({"TYPE": "VNC"})
    vm = await one("vm.info", await one("template.instantiate", oid, "", True))
    assert vm.TEMPLATE["VCPU"] == "2"


async def test_an_upload_needs_a_login_and_the_consoles_own_page(alice):
    for status, headers in {
        401: {"Cookie": None},
        403: {"Origin": "http://a.test"},
        404: {},
    }.items():
        assert (await alice.send("PUT", "upload/7?offset=0", "data", **headers)).status == status


async def test_a_page_and_its_dialog_say_what_uses_the_object(admin, one):
    group = await one("secgroup.allocate", "NAME=ssh-only")
    assert (await admin.view(view="secgroup", id=group))["data"]["used_by"] == ""
    await one("template.allocate", f"NAME=desk NIC_DEFAULT=[SECURITY_GROUPS={group}]")
    assert "1 template (desk)" in (await describe(admin, "secgroup-delete", group))["notes"][0]
    await one("vn.allocate", f"NAME=office VN_MAD=fw SECURITY_GROUPS={group}", -1)
    used_by = (await admin.view(view="secgroup", id=group))["data"]["used_by"]
    assert used_by == "1 network (office) and 1 template (desk)"
    assert "office" in (await describe(admin, "secgroup-delete", group))["refusal"]["text"]
