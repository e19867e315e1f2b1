"""A form's result: whose keys a VM gets, what reaches it, and who owns what it uses."""

import base64

import pytest

from oned.console.names import distinct_labels
from oned.model.access.permissions import Permissions
from oned.model.tables.entry import Change
from oned.model.vm_states import State
from oned.resources.vms.lifecycle.store import OPERATIONS
from oned.resources.vms.model import Vm
from oned.template import Template
from tests.oned.console.browser import Browser, describe, new_key, submit
from tests.oned.console.stock import add_image

PUBLIC = (1, 1, 0, 1, 0, 0, 1, 0, 0)
ALICE, BOB, SSH, WEB = 2, 3, "100", "101"
OWNERS = "$USER[SSH_PUBLIC_KEY]"


def key(name):
    data = b"\0\0\0\x0bssh-ed25519\0\0\0\x20" + name.encode().ljust(32)
    return f"ssh-ed25519 {base64.b64encode(data).decode()} {name}@laptop"


@pytest.fixture
async def bob(alice, one):
    """Two users with keys, the filtered network 0, the unfiltered 1, and alice's two groups."""
    await one("user.allocate", "bob", "a-secret", "core", [1])
    for uid, name in ((ALICE, "alice"), (BOB, "bob")):
        await one("user.update", uid, f'SSH_PUBLIC_KEY="{key(name)}"', 1)
    for number, driver in enumerate(("fw", "bridge")):
        addresses = f"AR=[TYPE=IP4, IP=10.0.{number}.9, SIZE=9]"
        await one("vn.allocate", f"NAME={driver} VN_MAD={driver} BRIDGE=b{number} {addresses}", -1)
    await submit(alice, "secgroup-create", NAME="ssh", PORTS="22")
    await submit(alice, "secgroup-create", NAME="web", PORTS="80")
    browser = Browser(alice.http, alice.origin.rpartition(":")[2])
    await browser.log_in("bob", "a-secret")
    return browser


async def template(one, text):
    oid = await one("template.allocate", f"NAME=t CPU=1 MEMORY=64 {text}")
    await one("template.chmod", oid, *PUBLIC)
    return oid


async def done(browser, form, oid, **values):
    answer = await submit(browser, form, oid, **values)
    assert "error" not in answer
    return answer["id"]


async def keys_of(one, vm):
    context = (await one("vm.info", vm)).TEMPLATE["CONTEXT"]
    texts = (context.get(f"{kind}_PUBLIC_KEY") or "" for kind in ("SSH", "EC2"))
    return {line for text in texts for line in text.splitlines()}


def holders(result):
    return [(row["comment"], row["holder"], row["is_foreign"]) for row in result["keys"]["rows"]]


def nic(groups, network=0):
    return f'NIC=[NETWORK_ID={network}, SECURITY_GROUPS="{groups}", INHERITED_SECURITY_GROUPS=NONE]'


@pytest.mark.parametrize("form", ["vm-save", "vm-clone"])
@pytest.mark.parametrize("typed", [{}, {"SSH_PUBLIC_KEY": key("typed")}])
@pytest.mark.parametrize("written", ["", OWNERS, key("operator")])
async def test_a_copy_for_a_colleague_lacks_the_authors_keys(  # noqa: PLR0917
    alice, bob, one, form, typed, written
):
    oid = await template(one, f'CONTEXT=[NETWORK=YES, SSH_PUBLIC_KEY="{written}"]')
    vm = await done(alice, "vm-create", oid, **typed)
    assert len((await describe(alice, form, vm))["results"]) == 1  # the copy, not the source
    if form == "vm-save":
        saved = await done(alice, form, vm)
        await one("template.chmod", saved, *PUBLIC)
        copy = await done(bob, "vm-create", saved)
    else:
        await one("vm.chmod", vm, 1, 1, 0, 1, 1, 0, 0, 0, 0)
        copy = await done(bob, form, vm)
    assert await keys_of(one, copy) == {key("bob"), written} - {"", OWNERS}
    assert "typed@" not in str((await one("vm.info", copy)).USER_TEMPLATE)


async def test_a_key_that_answered_a_user_input_is_not_saved(alice, bob, one):
    oid = await template(one, 'USER_INPUTS=[K="O|text|Key"] CONTEXT=[SSH_PUBLIC_KEY="$K"]')
    vm = await done(alice, "vm-create", oid, **{"input K": key("typed")})
    assert "leaves out these SSH keys: 'typed@" in str(await describe(alice, "vm-save", vm))
    await one("template.chmod", saved := await done(alice, "vm-save", vm), *PUBLIC)
    assert await keys_of(one, await done(bob, "vm-create", saved)) - {""} == {key("bob")}


@pytest.mark.usefixtures("bob")
async def test_an_owners_clone_keeps_a_typed_key(alice, one):
    oid, typed = await template(one, ""), {"SSH_PUBLIC_KEY": key("typed")}
    assert "SSH" not in str((await describe(alice, "vm-create", oid, **typed))["notes"])
    vm = await done(alice, "vm-create", oid, **typed)
    assert await keys_of(one, await done(alice, "vm-clone", vm)) == {key("typed")}


@pytest.mark.parametrize(
    "text",
    [
        'CONTEXT=[SSH_PUBLIC_KEY="{}"]',
        'CONTEXT=[EC2_PUBLIC_KEY="{}"]',
        'K="{}" CONTEXT=[SSH_PUBLIC_KEY="$K"]',
    ],
)
async def test_a_templates_key_is_shown_and_can_be_left_out(admin, bob, one, text):
    oid = await template(one, text.format(key("alice")))
    await one("template.chown", oid, ALICE, 1)
    preview = await describe(bob, "vm-create", oid)
    assert holders(*preview["results"]) == [
        ("alice@laptop", "", True),
        ("bob@laptop", "bob", False),
    ]
    assert "not in the account of bob: 'alice@laptop'" in preview["notes"][0]
    preview = await describe(admin, "vm-create", oid)
    assert holders(*preview["results"]) == [("alice@laptop", "alice", True)]
    assert await keys_of(one, await done(bob, "vm-create", oid, ONLY_ENTERED="YES")) == {key("bob")}


async def test_a_key_at_the_end_of_a_long_list_is_shown(bob, one):
    text = "#\n" * 20_000 + key("alice")
    oid = await template(one, f'CONTEXT=[SSH_PUBLIC_KEY="{text}"]')
    preview = await describe(bob, "vm-create", oid, SSH_PUBLIC_KEY="")
    assert holders(*preview["results"]) == [("alice@laptop", "", True)]


async def test_a_disk_that_a_colleague_saved_is_warned_of(alice, bob, one, database):
    saved = {"template": Template.parse("SAVED_VM_ID=7"), "permissions": Permissions(0o644)}
    add_image(database, 0, "golden", uid=ALICE, uname="alice", gid=1, format="raw", **saved)
    oid = await template(one, "DISK=[IMAGE_ID=0]")
    assert "golden of alice was saved" in (await describe(bob, "vm-create", oid))["notes"][0]
    assert "was saved" not in str(await describe(alice, "vm-create", oid))


@pytest.mark.parametrize("form", ["vm-owner", "user-transfer"])
async def test_a_new_owner_sees_and_replaces_the_former_key(admin, alice, bob, one, form):
    vm = await done(alice, "vm-create", await template(one, nic(SSH)))
    target = vm if form == "vm-owner" else ALICE
    preview = await describe(admin, form, target, OWNER=str(BOB))
    (result,) = preview["results"]
    assert holders(result) == [("alice@laptop", "alice", True)]
    owners = {row["name"]: row["owner"] for row in result["uses"]}
    assert owners == {"fw": "oneadmin", "ssh": "alice" if form == "vm-owner" else "bob"}
    assert "A transferred VM keeps SSH keys" in preview["notes"][-1]
    await done(admin, form, target, OWNER=str(BOB))
    assert holders((await bob.view(view="vm", id=vm))["data"]) == [("alice@laptop", "", True)]
    refused = await submit(bob, "vm-keys", vm, SSH_PUBLIC_KEY=key("$NAME"))
    assert refused["field"] == "SSH_PUBLIC_KEY"
    await done(bob, "vm-keys", vm, SSH_PUBLIC_KEY="", OWNERS="YES")
    assert await keys_of(one, vm) == {key("bob")}
    await done(bob, "vm-keys", vm, SSH_PUBLIC_KEY="")
    assert await keys_of(one, vm) == set()
    assert "results" not in await describe(bob, "vm-rename", vm, NAME="other")


@pytest.mark.usefixtures("bob")
async def test_a_template_and_its_vm_admit_the_union_of_their_groups(admin, one):
    await one("vn.update", 1, "BRIDGE_FILTERING=NO", 1)
    nics = f"{nic('100,101')} {nic('')} {nic(0, 1)} NIC=[NETWORK_ID=0, SECURITY_GROUPS=100]"
    oid = await template(one, nics)
    for form, values in (("vm-create", {}), ("template-share", {"USERS": "group"})):
        (result,) = (await describe(admin, form, oid, **values))["results"]
        assert [(row["admits"], row["is_open"]) for row in result["nics"]] == [
            (["TCP 22 from anywhere", "TCP 80 from anywhere"], False),
            (["Nothing"], False),
            (["All traffic: this network ignores security groups"], True),
            (["TCP 22 from anywhere"], False),
        ]


async def test_a_result_tells_nothing_about_hidden_objects(bob, one):
    await one("vn.allocate", "NAME=secret VN_MAD=fw EXPLICIT_ACCESS=YES", -1)
    await one("template.chown", oid := await template(one, ""), BOB, 1)

    async def results(group, network):
        text = f"{nic(group)} {nic(0, network)}"
        return (await describe(bob, "template-edit", oid, TEXT=text))["results"]

    assert await results(SSH, 2) == await results(777, 777)


@pytest.mark.usefixtures("bob")
@pytest.mark.parametrize(
    ("present", "admits"),
    [
        ([SSH], "TCP 22 from anywhere"),
        (["0", SSH, "100,101"], "TCP 22 from anywhere"),
        ([SSH, WEB], "Nothing"),
        (
            ["0"],
            (
                "TCP 22 from anywhere, ICMP type 8 from anywhere, ICMPv6 type 128 from anywhere,"
                " All traffic from the VMs of its own group on this network"
            ),
        ),
    ],
)
async def test_a_new_nic_opens_nothing_by_default(alice, one, database, present, admits):
    vm = await done(alice, "vm-create", await template(one, " ".join(map(nic, present))))
    await one("vm.deploy", vm, await one("host.allocate", "node", "dummy", "dummy", -1), False, -1)
    stored = Vm.load(database.reader, vm)  # These servers have no controller to boot it.
    stored.state, stored.lcm_state = State.POWEROFF.value
    database.apply(Change((stored.update(), OPERATIONS.delete((vm,)))))
    for answers, expected in (({}, admits), ({"SECURITY_GROUP": WEB}, "TCP 80 from anywhere")):
        preview = await describe(alice, "vm-nic-attach", vm, NETWORK_ID="0", **answers)
        assert preview.get("refusal") is None
        admitted = ", ".join(preview["results"][0]["nics"][-1]["admits"])
        assert (admitted, preview["warning"]) == (expected, "")
    await one("vn.update", 1, "BRIDGE_FILTERING=NO", 1)
    preview = await describe(alice, "vm-nic-attach", vm, NETWORK_ID="1")
    assert bool(preview.get("refusal") or preview["warning"]) == (present != ["0"])


async def test_a_choice_names_the_owners_of_namesakes(admin, bob, one):
    await submit(bob, "secgroup-create", NAME="ssh")
    fields = (await describe(admin, "vm-create", await template(one, "")))["fields"]
    options = next(field["options"] for field in fields if field["name"] == "SECURITY_GROUP")
    assert [option["label"] for option in options[-3:]] == ["ssh · alice", "ssh · bob", "web"]
    vm = await one("vm.allocate", f"CPU=1 MEMORY=8 {nic('100,102')}", True)
    (field,) = (await describe(admin, "vm-sg-detach", vm, 0))["fields"]
    assert [option["label"] for option in field["options"]] == ["ssh · alice", "ssh · bob"]


async def previewed(browser, form, oid, **values):
    """Preview a form, and return the arguments with which a page would submit it."""
    preview = await describe(browser, form, oid, **values)
    shown = {field["name"]: field["value"] for field in preview["fields"] if not field["is_stored"]}
    return shown | values | {"sent": {"seen": {"#result": preview["digest"]}, "key": new_key()}}


@pytest.mark.parametrize(
    "change",
    [
        ("template.update", 0, f'CONTEXT=[SSH_PUBLIC_KEY="{key("bob")}"]', 1),
        ("template.update", 0, "CONTEXT=[START_SCRIPT=true]", 1),
        ("secgroup.update", int(SSH), "RULE=[PROTOCOL=ALL, RULE_TYPE=INBOUND]", 0),
        ("vn.chown", 0, BOB, 1),
    ],
    ids=["key", "script", "exposure", "owner"],
)
@pytest.mark.usefixtures("bob")
async def test_a_submit_stops_if_its_result_has_changed(alice, one, change):
    await one("vn.update", 0, "EXPLICIT_ACCESS=NO", 1)  # It stays open under a new owner.
    oid = await template(one, nic(SSH))
    stale = await previewed(alice, "vm-create", oid)
    await one(*change)
    assert (await submit(alice, "vm-create", oid, **stale))["field"] == "#result"
    assert await done(alice, "vm-create", oid, **await previewed(alice, "vm-create", oid)) == 0


@pytest.mark.usefixtures("bob")
async def test_ids_addresses_and_passwords_do_not_change_a_result(alice, one):
    context = f'CONTEXT=[PASSWORD="$P", SSH_PUBLIC_KEY="{key("x")}-$VMID"]'
    oid = await template(one, f'{nic(SSH)} USER_INPUTS=[P="M|password|P"] {context}')
    first, second = [await previewed(alice, "vm-create", oid) for _ in range(2)]
    assert first["sent"]["seen"]["#result"]
    for vm, filled in enumerate((first, second)):
        assert await done(alice, "vm-create", oid, **filled | {"input P": "secret"}) == vm
    await one("template.update", oid, nic(WEB), 1)
    second["sent"]["attempt"] = "repeat"
    assert await done(alice, "vm-create", oid, **second | {"input P": "secret"}) == 1
    for form in ("vm-clone", "vm-save", "vm-keys", "vm-rename"):
        await done(alice, form, 0, **await previewed(alice, form, 0))


@pytest.mark.usefixtures("bob")
async def test_a_transfer_stops_for_a_new_key_in_a_vm_that_is_only_counted(admin, alice, one):
    oid = await template(one, "")
    vms = [await done(alice, "vm-create", oid) for _ in range(6)]
    stale = await previewed(admin, "user-transfer", ALICE, OWNER=str(BOB))
    await done(alice, "vm-keys", vms[-1], SSH_PUBLIC_KEY=key("other"))
    assert (await submit(admin, "user-transfer", ALICE, **stale))["field"] == "#result"


async def test_a_share_with_the_owner_is_shown_and_can_be_removed(admin, alice, bob, one):
    vm = await done(alice, "vm-create", await template(one, ""))
    with_bob = {"WHO": "user", "USER_ID": str(BOB)}
    await done(admin, "vm-share", vm, **with_bob, ACCESS="operate")
    await one("vm.chown", vm, BOB, -1)
    for form, oid in (("vm-share", vm), ("vm-owner", vm), ("user-transfer", BOB)):
        preview = await describe(admin, form, oid, OWNER=str(ALICE))
        assert "shared with user bob, through ACL rule" in preview["notes"][-1]
    assert (await bob.view(view="vm", id=vm))["data"]["users"] == []
    users = (await describe(admin, "vm-share", vm, WHO="user"))["fields"][1]["options"]
    assert "bob" in [option["label"] for option in users]
    await done(admin, "vm-share", vm, **with_bob, ACCESS="none")
    assert "shared" not in str((await describe(admin, "vm-owner", vm, OWNER=str(ALICE)))["notes"])


async def test_an_ec2_key_is_listed_left_out_of_copies_and_removable(admin, bob, one):
    vm = await one("vm.allocate", f'CPU=1 MEMORY=8 CONTEXT=[EC2_PUBLIC_KEY="{key("x")}"]', True)
    await one("vm.chmod", vm, 1, 1, 0, 0, 0, 0, 1, 1, 0)
    assert holders((await admin.view(view="vm", id=vm))["data"]) == [("x@laptop", "", True)]
    assert await keys_of(one, await done(bob, "vm-clone", vm)) == {key("bob")}
    assert (await describe(admin, "vm-keys", vm))["fields"][0]["value"] == key("x")
    await done(admin, "vm-keys", vm, SSH_PUBLIC_KEY=key("y"))
    assert await keys_of(one, vm) == {key("y")}


async def test_a_viewer_is_offered_only_the_forms_that_they_may_submit(admin, alice, one):
    vm = await one("vm.allocate", "CPU=1 MEMORY=8", True)
    await one("vm.chmod", vm, *PUBLIC)
    assert (await admin.view(view="vm", id=vm))["data"]["only_forms"] is None
    assert "without a context" in (await describe(admin, "vm-keys", vm))["refusal"]["text"]
    assert (await alice.view(view="vm", id=vm))["data"]["only_forms"] == []
    await one("user.update", ALICE, "VM_USE_OPERATIONS=rename", 1)
    assert (await alice.view(view="vm", id=vm))["data"]["only_forms"] == ["rename"]
    await done(alice, "vm-rename", vm, NAME="other")


def test_labels_differ_by_owner_and_then_by_id():
    objects = [(1, "a", "x"), (2, "a", "x"), (3, "A\u200b", "y"), (4, "b", "x")]
    assert distinct_labels(objects) == {1: "a · x · #1", 2: "a · x · #2", 3: "A\u200b · y", 4: "b"}
    assert len(set(distinct_labels([*objects, (5, "a · x · #1", "z")]).values())) == 5
