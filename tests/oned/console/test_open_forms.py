"""No form of the registry undoes what was changed while it was open."""

import base64

import pytest

from oned.base.errors import NotLeader
from oned.console.forms.base import FORMS, Form
from tests.oned.console.browser import describe, submit
from tests.oned.console.stock import add_image

ASKING = [name for name, form in FORMS.items() if form.fields is not Form.fields]
KNOWN = {
    "group-backups": {"ALLOWED"},
    "group-quota-datastore": {"SIZE", "IMAGES"},
    "image-persistent": {"PERSISTENT"},
    "template-edit": {"TEXT"},
    "user-quota-vm": {"VMS", "MEMORY"},
    "user-ssh-key": {"SSH_PUBLIC_KEY"},
    "vm-backup-settings": {"MODE", "KEEP_LAST"},
    "vm-describe": {"DESCRIPTION", "LABELS"},
    "vm-keys": {"SSH_PUBLIC_KEY"},
    "vm-rename": {"NAME"},
    "vm-resize": {"VCPU", "MEMORY"},
    "vn-edit": {"GATEWAY", "DNS", "SECURITY_GROUPS"},
    "vn-share": {"USERS"},
}
"""Some fields that the search must find. A new form needs no line here."""

_KEY = "ssh-ed25519 " + base64.b64encode(b"\0\0\0\x0bssh-ed25519\0\0\0\x20" + bytes(32)).decode()
TEXTS = [("2", "3"), ("10.0.0.98", "10.0.0.99"), ('A="1"', 'A="2"'), (f"{_KEY} a", f"{_KEY} b")]
OF_A_PART = {"vm-sg-attach", "vm-sg-detach"}
"""These need a NIC's ID, and show no stored value."""
IDS = {"user": 2, "group": 1, "datastore": 1}


@pytest.fixture
async def objects(one, database):
    await one("user.allocate", "alice", "a-secret", "core", [1])
    await one("host.allocate", "node", "dummy", "dummy", -1)
    await one("secgroup.allocate", "NAME=web")
    await one("vn.allocate", "NAME=n VN_MAD=fw AR=[TYPE=IP4, IP=10.0.0.1, SIZE=9]", -1)
    text = "NAME=a CPU=1 MEMORY=64 DISK=[TYPE=fs, SIZE=1] NIC=[NETWORK_ID=0] CONTEXT=[A=b]"
    await one("template.allocate", text)
    await one("vm.allocate", text, True)
    await one("datastore.allocate", "NAME=vault TYPE=BACKUP_DS DS_MAD=dummy", -1)
    member = await one("vm.allocate", "NAME=member CPU=1 MEMORY=64", True)
    await one("backupjob.allocate", f"NAME=job DATASTORE_ID=100 BACKUP_VMS={member}")
    await one("template.chown", await one("template.allocate", "NAME=hers"), 2, 1)
    add_image(database, 0, "os")


def other_answers(field):
    """Pairs of answers that differ from the field's value, as far as it has that many."""
    if field["control"] == "check":
        return [["NO" if field["value"] == "YES" else "YES"]]
    if field["options"]:
        return [[it["value"] for it in field["options"] if it["value"] != field["value"]][:2]]
    return [("2048", "3072")] if field["control"] == "size" else TEXTS


@pytest.mark.usefixtures("objects")
@pytest.mark.parametrize("form", ASKING)
async def test_a_form_keeps_what_others_have_changed(admin, form):
    """A field shows a stored value if a submit changes what the form opens with."""
    oid, found = IDS.get(form.partition("-")[0], 0), set()

    async def fields():
        return {it["name"]: it for it in (await describe(admin, form, oid))["fields"]}

    async def value(name):
        return (await fields()).get(name, {}).get("value", "").replace(" ", "").strip()

    async def accepted(name, pairs):
        for pair in filter(None, pairs):
            if "error" not in await submit(admin, form, oid, **{name: pair[0]}):
                return pair
        return [""]

    assert await fields() or not FORMS[form].EDITS or form in OF_A_PART, "add an object for it"
    for name in await fields():
        if (opened := (await fields()).get(name)) is None or opened["control"] == "password":
            continue
        theirs, *mine = await accepted(name, other_answers(opened))
        if not theirs or (now := await value(name)) != theirs.replace(" ", ""):
            continue
        found.add(name)
        assert opened["is_stored"], name
        seen = {"seen": {name: opened["value"]}}
        await submit(admin, form, oid)
        await submit(admin, form, oid, sent=seen, **{name: opened["value"]})  # typed, and undone
        for answer in mine:
            refused = await submit(admin, form, oid, sent=seen, **{name: answer})
            assert (refused["field"], "was changed" in refused["error"]) == (name, True)
        assert await value(name) == now
    assert found >= KNOWN.get(form, set())


@pytest.mark.usefixtures("objects")
async def test_changes_of_different_fields_are_merged(admin, one):
    await one("user.quota", 2, "VM=[VMS=3, MEMORY=8192]")
    seen = {"seen": {"VMS": "3", "MEMORY": "4096"}}
    assert "error" not in await submit(admin, "user-quota-vm", 2, sent=seen, VMS="5", MEMORY="4G")
    (quota,) = (await one("user.info", 2)).VM_QUOTA.VM
    assert (int(quota.VMS), int(quota.MEMORY)) == (5, 8192)


@pytest.mark.usefixtures("objects")
async def test_the_same_change_twice_is_no_conflict(admin, one):
    await one("vm.rename", 0, "b")
    assert "error" not in await submit(
        admin, "vm-rename", 0, sent={"seen": {"NAME": "a"}}, NAME="b"
    )


@pytest.mark.usefixtures("objects")
async def test_a_doubtful_stored_value_does_not_block_other_fields(admin, one):
    await one("vn.update", 0, "GATEWAY=router.example", 1)
    assert "error" not in await submit(admin, "vn-edit", 0, DNS="10.0.0.53")
    now = (await one("vn.info", 0)).TEMPLATE
    assert (now["GATEWAY"], now["DNS"]) == ("router.example", "10.0.0.53")


@pytest.mark.usefixtures("objects")
async def test_a_server_that_may_be_behind_writes_no_old_values(admin, database, monkeypatch):
    async def behind():
        raise NotLeader("no answer")

    monkeypatch.setattr(database, "read_barrier", behind)
    applied, answer = database.applied, await submit(admin, "user-quota-vm", 2, VMS="5")
    assert (answer["can_retry"], answer["is_unknown"], database.applied) == (True, False, applied)
