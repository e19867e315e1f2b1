"""Dialogs that stay open while the object changes; a network from a prefix; Share."""

import pytest
from lxml import etree
from playwright.sync_api import expect

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

CHANGED = "This was changed while the form was open."


def text(demo, kind, oid, path):
    return etree.fromstring(demo.call(f"{kind}.info", oid)).findtext(path)


def answer(user, label, value):
    with user.page.expect_response("**/form"):
        user.answer(label, value, user.page.get_by_role("dialog"))


def send(user):
    user.page.locator("dialog .buttons button").last.click()


def test_a_quota_keeps_the_limits_that_were_not_touched(demo, visit):
    uid = demo.call("user.allocate", "quoted", "a-secret", "core", [1])
    demo.call("user.quota", uid, "VM=[VMS=3, MEMORY=4096] DATASTORE=[ID=1, IMAGES=7]")
    admin = visit(demo.url, demo.session)
    dialog = admin.page.get_by_role("dialog")
    admin.go(f"users/{uid}", "quoted")
    admin.button("Set VM quota").click()
    answer(admin, "VMs", "5")
    demo.call("user.quota", uid, "VM=[VMS=3, MEMORY=8192]")
    send(admin)
    expect(dialog).to_have_count(0)
    assert [text(demo, "user", uid, f"VM_QUOTA/VM/{it}") for it in ("VMS", "MEMORY")] == [
        "5",
        "8192",
    ]

    admin.button("Set datastore quota").click()
    answer(admin, "Datastore", "files")
    answer(admin, "Images", "9")
    answer(admin, "Datastore", "default")  # Its other limit is no change by somebody else.
    send(admin)
    expect(dialog).to_have_count(0)
    assert text(demo, "user", uid, "DATASTORE_QUOTA/DATASTORE[ID='1']/IMAGES") == "9"


def test_a_text_that_has_changed_is_refused_until_the_user_chooses(demo, visit):
    oid = demo.call("template.allocate", "NAME=edited A=first")
    admin = visit(demo.url, demo.session)
    dialog = admin.page.get_by_role("dialog")
    field = dialog.get_by_label("Attributes", exact=True)
    admin.go(f"templates/{oid}", "edited")
    admin.button("Edit").click()
    answer(admin, "Attributes", "A=mine")
    demo.call("template.update", oid, "A=second", 0)
    for _ in range(2):
        send(admin)
        admin.sees(CHANGED, "dialog")
        expect(dialog.locator("pre")).to_contain_text("second")
    expect(field).to_have_value("A=mine")
    admin.inspect("dialog-conflict")
    admin.button("Use the new value").click()
    assert "second" in field.input_value()

    answer(admin, "Attributes", "A=mine")
    demo.call("template.update", oid, "A=third", 0)
    send(admin)
    admin.sees("third", "dialog")
    assert text(demo, "template", oid, "TEMPLATE/A") == "third"
    admin.button("Keep mine").click()
    send(admin)
    expect(dialog).to_have_count(0)
    assert text(demo, "template", oid, "TEMPLATE/A") == "mine"


def test_a_network_from_a_prefix_is_closed_and_shared_with_a_template(demo, visit):
    session = demo.add_tenant("colleague")
    admin = visit(demo.url, demo.session)
    admin.go("networks", "Networks")
    admin.button("Add network").click()
    answer(admin, "Name", "office")
    answer(admin, "Prefix or first address", "192.0.2.0/24")
    answer(admin, "Gateway", "192.0.2.1")
    admin.sees("from 192.0.2.2 to 192.0.2.254", "dialog")
    admin.inspect("dialog-prefix")
    send(admin)
    admin.sees("group colleague, through the VDC default")
    network = admin.page.url.rpartition("/")[2]
    admin.fill_in("Hold address", {"Address": "192.0.2.2"})
    admin.sees("On hold")
    admin.inspect("open-network")
    admin.fill_in("Release address", opener="Release 192.0.2.2")
    admin.sees("0 of 253 leased")
    admin.fill_in("Share", {"Who may use it": "Nobody else"})
    expect(admin.page.locator("main")).not_to_contain_text("colleague")
    assert "office" not in demo.call("vnpool.info", -2, -1, -1, session=session)

    image = demo.call("image.allocate", "NAME=system TYPE=DATABLOCK SIZE=64 FORMAT=qcow2", 100)
    devices = f"DISK=[IMAGE_ID={image}] NIC=[NETWORK_ID={network}]"
    oid = demo.call("template.allocate", f"NAME=desk CPU=0.1 MEMORY=64 {devices}")
    admin.go(f"templates/{oid}", "desk")
    admin.button("Share").click()
    answer(admin, "Who may use it", "Everybody")
    admin.sees("It needs the network office", "dialog")
    admin.inspect("dialog-share-needs")
    answer(admin, "office (network)", "YES")
    send(admin)
    expect(admin.page.get_by_role("dialog")).to_have_count(0)
    vm = demo.call("template.instantiate", oid, "mine", True, "", False, session=session)
    assert text(demo, "vm", vm, "TEMPLATE/NIC/IP") == "192.0.2.2"
