"""An edited body is stored with all that follows from it, or refused with the cause."""

import json

import pytest

from oned.model.calls.failures import Failure
from oned.model.tables import repairs
from oned.resources.catalogue import MODELS
from oned.resources.zone.database import bodies
from tests.oned.resources.support.busy_zone import HELD, WEB, Zone


@pytest.fixture
def zone(known):
    return Zone(known)


def body(zone, kind, oid):
    ((_, found),) = json.loads(zone.call("zone.bodies", kind, oid, oid))
    return found


def change(zone, kind, oid, old, new):
    stored = body(zone, kind, oid)
    assert old in stored
    edited = stored.replace(old, new, 1)
    return zone.fresh_call("setbody", kind, oid, repairs.digest([stored]), edited)


def test_every_object_can_be_stored_as_it_is(zone):
    for model in MODELS:
        kind = model.KIND.table.removesuffix("_pool")
        kind = {"network": "vnet", "vn_template": "vntemplate"}.get(kind, kind)
        for oid, stored in json.loads(zone.call("zone.bodies", kind, 0, 999)):
            assert change(zone, kind, oid, "", "") == 1
            assert body(zone, kind, oid) == stored
    assert zone.findings() == []


def test_a_page_is_bounded(zone, monkeypatch):
    monkeypatch.setattr(bodies, "PAGE_CHARACTERS", 1)
    assert [oid for oid, _ in json.loads(zone.call("zone.bodies", "VM", 1, 9))] == [1]


def test_a_state_reaches_the_columns_and_lists(zone):
    change(zone, "vm", HELD, "<STATE>2<", "<STATE>1<")
    assert zone.known.rows("SELECT state FROM vm_pool WHERE oid = 1") == [(1,)]
    assert zone.findings() == []


def test_a_new_attribute_is_stored_as_the_server_writes_it(zone):
    change(zone, "vm", WEB, "</USER_TEMPLATE>", "<NOTE>a &lt; b</NOTE></USER_TEMPLATE>")
    assert "<NOTE><![CDATA[a < b]]></NOTE>" in body(zone, "vm", WEB)


def test_fsck_books_a_size_that_was_edited(zone):
    planned = zone.sql("DELETE FROM lease_gaps") or zone.plan()
    change(zone, "vm", WEB, "[64]", "[128]")
    with pytest.raises(Failure, match="edited since"):
        zone.repair(*planned)
    zone.repair_all()
    assert zone.shown("host", 0, "HOST_SHARE/MEM_USAGE") == [str(128 * 1024)]
    assert zone.shown("user", 2, "VM_QUOTA/VM/MEMORY_USED") == [str(128 + 32 + 64)]


def test_a_body_that_is_no_xml_can_be_replaced(zone):
    zone.sql("UPDATE vm_pool SET body = replace(body, '</VM>', '</V>') WHERE oid = 0")
    assert change(zone, "vm", WEB, "</V>", "</VM>") == 1
    assert zone.findings() == []


def test_a_body_that_has_changed_meanwhile_is_not_replaced(zone):
    stored = body(zone, "vm", WEB)
    zone.call("vm.rename", WEB, "newer")
    assert zone.fresh_call("setbody", "vm", WEB, repairs.digest([stored]), stored) == 0
    assert zone.shown("vm", WEB, "NAME") == ["newer"]


@pytest.mark.parametrize(
    ("kind", "old", "new", "message"),
    [
        ("vm", "</VM>", "", "is not XML"),
        ("vm", "<VM>", '<!DOCTYPE VM [<!ENTITY a "b">]><VM>', "DOCTYPE"),
        ("vm", "<ID>0<", "<ID>1<", "ID of an object cannot change"),
        ("vm", "<STATE>3<", "<STATE>77<", "not a valid State"),
        ("vm", "<UID>2<", "<UID>alice<", "would be invalid"),
        ("vm", "[64]", "[lots]", "would be invalid"),
        ("vm", "<HID>0</HID>", "", "lacks 'HID'"),
        ("vm", "<LAST_POLL>0<", "<LAST_POLL>5<", "/VM/LAST_POLL cannot be stored"),
        ("vm", "</USER_TEMPLATE>", "<A><B><C>1</C></B></A></USER_TEMPLATE>", "A/B/C cannot be"),
        ("vnet", "<USED_LEASES/>", "<USED_LEASES>0</USED_LEASES>", "is computed"),
        ("host", "<NAME>kvm-a<", "<NAME>kvm-b<", "already taken by HOST 1"),
        ("host", "<NAME>kvm-a<", "<NAME><", "lacks NAME"),
    ],
)
def test_a_wrong_body_is_refused(zone, kind, old, new, message):
    with pytest.raises(Failure, match=message):
        change(zone, kind, 0, old, new)


def test_an_unknown_type_gets_the_list_of_types(zone):
    with pytest.raises(Failure, match=r"'disk' not supported.* vm, .* vnet"):
        zone.call("zone.bodies", "disk", 0, 0)
