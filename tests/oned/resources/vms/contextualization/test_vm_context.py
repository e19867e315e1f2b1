"""Variables leave passwords and scripts intact, and show no secret."""

from base64 import b64decode
from dataclasses import replace

import pytest

from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.inventory import CAPACITY

SECRET = "ONEAPP_ONEKS_CLUSTER_SPEC"


def context(zone, items, others=""):
    return zone.vm(f"CONTEXT=[{items}] {others}").spec.vector("CONTEXT")


@pytest.mark.parametrize(
    "text",
    [
        *("Pa$sw0rd", "pa$$word$", "$6$pepper$Qx9/abc.def", "$6$name$" + "x" * 86, "$5"),
        *("df | awk '{print $1}'", "cd $HOME; echo ${NAME} $list[0]", r"\$NAME \$NIC[IP] \\\$UID"),
    ],
)
def test_text_that_is_no_variable_stays(inventory, text):
    found = context(inventory, f'START_SCRIPT="{text}", PASSWORD="{text}"')
    assert found["START_SCRIPT"] == inventory.cipher.open(found["PASSWORD"]) == text


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("$UNSET", ""),
        ("a-$optional-$EMPTY-$UNSET[KEY]-$USER[UNSET]-$UNSET", "a-----$UNSET"),
        (r"corp\\$UNAME", r"corp\\alice"),
        ("$CONTEXT[SITE] $CONTEXT[ETH0_IP]", "north-0 10.0.0.10"),
    ],
)
def test_unset_and_nested_variables(inventory, text, value):
    others = 'USER_INPUTS=[OPTIONAL="O|text|"] EMPTY="" NIC=[NETWORK_ID=0]'
    assert context(inventory, f'A="{text}", SITE="north-$VMID", NETWORK=YES', others)["A"] == value


@pytest.mark.parametrize(
    ("items", "reason"),
    [
        (f'A="{"$x " * 1025}"', "1024 variables at most"),
        (f'A="${SECRET}"', "is encrypted"),
        (f'PASSWORD="$CONTEXT[A]", A="${SECRET}"', "is encrypted"),
    ],
    ids=["count", "secret", "secret by a detour"],
)
def test_refused_variables(inventory, items, reason):
    with pytest.raises(Failure, match=reason):
        context(inventory, items, f"{SECRET}=sesame")


def test_no_variable_shows_a_secret(inventory):
    paths = {"VM": (SECRET, "CONTEXT/PASSWORD", "DB/KEY"), "VNET": ("KEY",), "IMAGE": ("KEY",)}
    inventory.config = replace(inventory.config, encrypted_attributes=paths)
    inventory(ONEADMIN, "one.vn.update", 0, TemplateArgument.parse("KEY=sesame"), 1)
    inventory(
        ALICE,
        "one.image.update",
        0,
        TemplateArgument.parse("KEY=sesame URL=http://a:sesame@b/c"),
        1,
    )
    found = context(
        inventory,
        f"""A="$DB[KEY]$DB[HOST, KEY=sesame]$NETWORK[KEY]$IMAGE[KEY]$CONTEXT[PASSWORD]",
        B="$IMAGE[URL]", C="$TEMPLATE", PASSWORD="${SECRET}" """,
        f"{SECRET}=sesame DB=[KEY=sesame, HOST=db1] DISK=[IMAGE_ID=0] NIC=[NETWORK_ID=0]",
    )
    assert (found["A"], found["B"]) == ("", "http://b/c")
    assert b"db1" in b64decode(found["C"])
    assert b"sesame" not in b64decode(found["C"])
    assert inventory.cipher.open(found["PASSWORD"]) == "sesame"


def test_an_encrypted_value_cannot_move_to_another_attribute(inventory):
    given = TemplateArgument.parse(f"NAME=t {CAPACITY} CONTEXT=[PASSWORD=sesame]")
    oid = inventory(ALICE, "one.template.allocate", given)
    extra = TemplateArgument.parse(f'{SECRET}="{inventory.cipher.seal("sesame")}"')
    with pytest.raises(Failure, match=f"Give {SECRET} in clear text"):
        inventory(ALICE, "one.template.instantiate", oid, "", True, extra, False)


def test_cloud_init_is_left_to_dhcp_unless_a_nic_is_static(inventory):
    inventory.network("NAME=l2 VN_MAD=bridge METHOD=dhcp AR=[TYPE=ETHER, SIZE=4]")
    found = context(inventory, "NETWORK=YES", "NIC=[NETWORK_ID=1] NIC=[NETWORK_ID=0, METHOD=DHCP]")
    assert [key for key in found if key.startswith(("ETH0_IP", "ETH1_IP"))] == []
    assert (found["ETH0_METHOD"], found["ETH1_METHOD"]) == ("dhcp", "dhcp")
    nics = "NIC=[NETWORK_ID=1] NIC=[NETWORK_ID=0, NETWORK_MASK=/22]"
    found = context(inventory, "NETWORK=YES", nics)
    assert (found["ETH1_IP"], found["ETH1_MASK"]) == ("10.0.0.11", "255.255.252.0")
