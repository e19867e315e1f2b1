"""pyone manages each kind of resource, and its generated bindings read the answers."""

import pyone
import pytest

pytestmark = pytest.mark.integration

ALL = (-2, -1, -1)
RESOURCES = {
    # noun: (element in the pool, arguments of the pool, template, other arguments of allocate)
    "datastore": ("DATASTORE", (), "DS_MAD=dummy TM_MAD=dummy", -1),
    "document": ("DOCUMENT", (*ALL, 7), "BODY=text", 7),
    "hook": ("HOOK", ALL, "TYPE=api CALL=one.user.allocate COMMAND=notify"),
    "market": ("MARKETPLACE", (), "MARKET_MAD=http BASE_URL=http://127.0.0.1 PUBLIC_DIR=/srv"),
    "secgroup": ("SECURITY_GROUP", ALL, "RULE=[PROTOCOL=TCP,RULE_TYPE=inbound,RANGE=22]"),
    "template": ("VMTEMPLATE", ALL, "CPU=1 MEMORY=64"),
    "vdc": ("VDC", (), "DESCRIPTION=text"),
    "vmgroup": ("VM_GROUP", ALL, "ROLE=[NAME=web,POLICY=ANTI_AFFINED]"),
    "vn": ("VNET", ALL, "VN_MAD=fw AR=[TYPE=IP4_6,IP=10.0.0.1,ULA_PREFIX=fd00::,SIZE=4]", -1),
    "vntemplate": ("VNTEMPLATE", ALL, "VN_MAD=bridge"),
    "vrouter": ("VROUTER", ALL, "DESCRIPTION=text"),
}


@pytest.mark.parametrize("noun", RESOURCES)
def test_a_repeated_change_changes_nothing(one, noun):
    element, selection, template, *arguments = RESOURCES[noun]
    methods = getattr(one, noun)

    def names():
        pool = getattr(one, f"{noun}pool").info(*selection)
        return {each.ID: each.NAME for each in getattr(pool, element)}

    oid = methods.allocate(f"NAME=first {template}", *arguments)
    expected = {**methods.info(oid).TEMPLATE, "TEAM": "R&D <é>"}
    for _ in range(2):
        methods.rename(oid, "second")
        methods.update(oid, {"TEMPLATE": {"TEAM": "R&D <é>"}}, 1)
        assert (names()[oid], dict(methods.info(oid).TEMPLATE)) == ("second", expected)

    # pyone reads an empty attribute as None, and would send that as the text "None".
    methods.update(oid, {"TEMPLATE": {key: value or "" for key, value in expected.items()}}, 0)
    assert dict(methods.info(oid).TEMPLATE) == expected

    methods.delete(oid)
    assert oid not in names()
    with pytest.raises(pyone.OneNoExistsException):
        methods.delete(oid)
