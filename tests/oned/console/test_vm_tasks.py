"""The forms that install, close, boot and copy a VM, over HTTP."""

import pytest

from tests.oned.console.browser import describe, submit

PUBLIC = (1, 1, 0, 1, 0, 0, 1, 0, 0)
ISO, STORE, SSH = 0, "100", "100"
ANSWERS = {"NAME": "web", "DATASTORE_ID": STORE, "NIC": "0"}


@pytest.fixture(autouse=True)
async def stock(alice, one):
    """An ISO, the filtered network 0, the unfiltered network 1, and alice's group for SSH."""
    store = "NAME=store DS_MAD=dummy TM_MAD=dummy DATASTORE_CAPACITY_CHECK=NO"
    await one("datastore.allocate", store, -1)
    await one("image.allocate", "NAME=setup TYPE=CDROM SOURCE=/iso FORMAT=raw SIZE=9", 100)
    await one("image.chmod", ISO, *PUBLIC)
    for number, driver in enumerate(("fw", "bridge")):
        addresses = f"AR=[TYPE=IP4, IP=10.0.{number}.9, SIZE=9] GATEWAY=10.0.{number}.1"
        await one("vn.allocate", f"NAME={driver} VN_MAD={driver} BRIDGE=b{number} {addresses}", -1)
    assert (await submit(alice, "secgroup-create", NAME="ssh", PORTS="22"))["id"] == int(SSH)


async def template(one, text):
    oid = await one("template.allocate", f"NAME=t CPU=1 MEMORY=64 {text}")
    await one("template.chmod", oid, *PUBLIC)
    return oid


async def created(alice, one, form, oid=-1, **values):
    answer = await submit(alice, form, oid, **values)
    assert "error" not in answer
    return await one("vm.info", answer["id"])


async def shown(browser, vm):
    return (await browser.view(view="vm", id=vm))["data"]


@pytest.mark.parametrize(
    ("answers", "targets", "model"),
    [
        ({}, ["vda", "sda"], "virtio"),
        ({"DEVICES": "emulated"}, ["hda", "hdb"], "e1000"),
        ({"DEVICES": "emulated", "FIRMWARE": "UEFI"}, ["hda", "hdb"], "e1000"),
    ],
)
async def test_an_installation_boots_its_disk_before_its_iso(alice, one, answers, targets, model):
    made = await created(alice, one, "vm-install", **ANSWERS, **answers)
    disk, iso = made.TEMPLATE["DISK"]
    assert (disk["PERSISTENT"], disk["SIZE"], iso["IMAGE"]) == ("YES", "20480", "setup")
    assert ([disk["TARGET"], iso["TARGET"]], made.TEMPLATE["NIC"]["MODEL"]) == (targets, model)
    view = await shown(alice, made.ID)
    assert view["boot_order"] == [f"web-0-disk-0 ({targets[0]})", f"setup ({targets[1]})"]
    assert (view["screen"], view["guest_settings"][0]["gateway"]) == ("VNC", "10.0.0.1")
    assert "web-0-disk-0" in (await describe(alice, "vm-terminate", made.ID))["notes"][0]


@pytest.mark.parametrize(
    ("quota", "answers", "field"),
    [
        ("DATASTORE=[ID=100, SIZE=1024]", {}, "DATASTORE_ID"),
        ("VM=[MEMORY=64]", {}, "MEMORY"),
        ("VM=[VMS=9]", {"IMAGE_ID": "7"}, "IMAGE_ID"),
        ("VM=[VMS=9]", {"DATASTORE_ID": "77"}, "DATASTORE_ID"),
        ("VM=[VMS=9]", {"SECURITY_GROUP": "77"}, "SECURITY_GROUP"),
        ("VM=[VMS=9]", {"SECURITY_GROUP": "new"}, "SECURITY_GROUP"),
        ("VM=[VMS=9]", {"DEVICES": "floppy"}, "DEVICES"),
    ],
)
async def test_a_refused_installation_marks_its_field_and_changes_nothing(  # noqa: PLR0917
    alice, one, database, quota, answers, field
):
    await one("user.quota", 2, quota)
    applied, early = database.applied, await describe(alice, "vm-install", **ANSWERS | answers)
    late = await submit(alice, "vm-install", **ANSWERS | answers)
    assert (early["refusal"]["field"], late["field"], database.applied) == (field, field, applied)
    assert early["fields"]


async def test_an_installation_shows_who_owns_what_it_uses(alice):
    (result,) = (await describe(alice, "vm-install", **ANSWERS, SECURITY_GROUP=SSH))["results"]
    owners = {row["name"]: row["owner"] for row in result["uses"]}
    assert owners == {
        "web-0-disk-0": "alice",
        "setup": "oneadmin",
        "fw": "oneadmin",
        "ssh": "alice",
    }


async def test_the_new_disk_counts_once_in_the_datastores_quota(alice, one):
    await one("user.quota", 2, "DATASTORE=[ID=100, SIZE=20480, IMAGES=1]")
    quotas = (await describe(alice, "vm-install", **ANSWERS))["quotas"]
    assert sorted(it["more"] for it in quotas if it["limit"]) == [1, 20480]


async def test_a_template_with_only_an_iso_offers_a_disk_and_a_screen(alice, one):
    oid = await template(one, f"DISK=[IMAGE_ID={ISO}]")
    made = await created(alice, one, "vm-create", oid, NEW_DISK="1 GB", DATASTORE_ID=STORE)
    assert [it["SIZE"] for it in made.TEMPLATE["DISK"]] == ["9", "1024"]
    assert made.TEMPLATE["GRAPHICS"]["TYPE"] == "VNC"


@pytest.mark.parametrize(
    "nics",
    [
        "",
        "NIC=[NETWORK_ID=0, SECURITY_GROUPS=0] NIC_DEFAULT=[SECURITY_GROUPS=0]",
        "NIC=[NETWORK_ID=0] NIC=[NETWORK=fw, NETWORK_UID=0]",
    ],
)
async def test_the_chosen_group_is_the_only_one_of_every_nic(alice, one, nics):
    oid = await template(one, nics)
    answers = {"SECURITY_GROUP": SSH} | ({} if nics else {"NIC0": "0"})
    assert not (await describe(alice, "vm-create", oid, **answers))["warning"]
    made = (await created(alice, one, "vm-create", oid, **answers)).TEMPLATE["NIC"]
    assert {it["SECURITY_GROUPS"] for it in (made if isinstance(made, list) else [made])} == {SSH}


@pytest.mark.parametrize(
    ("nic", "words"),
    [("NETWORK_ID=1", "does not enforce security"), ("NETWORK_MODE=auto", "cannot start if")],
)
async def test_a_group_that_may_not_be_enforced_is_pointed_out(alice, one, nic, words):
    await one("vn.update", 1, "BRIDGE_FILTERING=NO", 1)
    oid = await template(one, f"NIC=[{nic}]")
    assert words in str(await describe(alice, "vm-create", oid, SECURITY_GROUP=SSH))
    assert not (await describe(alice, "vm-create", oid))["warning"]


async def test_the_boot_order_keeps_the_other_devices_and_can_be_reset(alice, one):
    vm = (await created(alice, one, "vm-install", **ANSWERS, FIRMWARE="UEFI")).ID
    for first, stored in (("disk1", "disk1,disk0"), ("nic0", "nic0,disk1,disk0"), ("usual", None)):
        assert "error" not in await submit(alice, "vm-boot-order", vm, FIRST=first)
        system = (await one("vm.info", vm)).TEMPLATE["OS"]
        assert (system.get("BOOT") or None, system["FIRMWARE"]) == (stored, "UEFI")
    assert (await shown(alice, vm))["boot_order"][0].startswith("web-0-disk-0")
    assert (await submit(alice, "vm-boot-order", vm, FIRST="disk7"))["field"] == "FIRST"


async def test_only_an_iso_is_ejected(alice, one):
    vm = (await created(alice, one, "vm-install", **ANSWERS)).ID
    assert "is not an ISO" in (await submit(alice, "vm-iso-eject", vm, 0))["error"]


async def test_a_copy_says_what_it_lacks(alice, one):
    oid = await template(one, "DISK=[TYPE=fs, SIZE=9] DISK=[TYPE=swap, SIZE=9] TPM=[MODEL=tpm-tis]")
    vm = (await created(alice, one, "vm-create", oid)).ID
    assert (await describe(alice, "vm-clone", vm))["notes"] == [
        "The disk sda (volatile) is empty in the copy.",
        (
            "The copy gets a new TPM. Disks that are sealed to the old one, as with BitLocker,"
            " need their recovery key."
        ),
    ]


async def test_a_clone_says_that_its_disks_stay(alice, one):
    vm = (await created(alice, one, "vm-install", **ANSWERS)).ID
    assert "become persistent images" in (await describe(alice, "vm-clone", vm))["notes"][0]


async def test_a_proposed_name_is_free(alice, one):
    for name in ("ssh-only", "ssh-only-2"):
        group = await one("secgroup.info", (await submit(alice, "secgroup-create-ssh"))["id"])
        assert (group.NAME, group.TEMPLATE["RULE"][0]["RANGE"]) == (name, "22")
    vm = (await created(alice, one, "vm-install", **ANSWERS)).ID
    await one("template.chown", await one("template.allocate", "NAME=web"), 2, 1)
    assert (await describe(alice, "vm-save", vm))["fields"][0]["value"] == "web-2"


@pytest.mark.parametrize(
    ("nic", "noun"),
    [("NETWORK_ID=0, SECURITY_GROUPS=101", "security groups"), ("NETWORK_ID=2", "networks")],
)
async def test_what_the_user_may_not_use_has_neither_name_nor_id(alice, one, nic, noun):
    await one("secgroup.allocate", "NAME=secret")
    await one("vn.allocate", "NAME=secret VN_MAD=fw EXPLICIT_ACCESS=YES", -1)
    refusal = (await describe(alice, "vm-create", await template(one, f"NIC=[{nic}]")))["refusal"]
    assert refusal["text"] == f"You may not use one of the {noun} that this needs."
