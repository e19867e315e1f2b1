"""A console listens on loopback unless it has a password."""

import pytest
from lxml import etree

from oned.model.calls.template_argument import TemplateArgument
from oned.resources.vms.guest import tunnels
from tests.oned.resources.support.decisions import ALICE
from tests.oned.resources.support.life_cycle import Cloud

OPEN = "GRAPHICS = [ TYPE = VNC, LISTEN = 0.0.0.0 ]"


@pytest.fixture
def cloud(known):
    return Cloud(known)


def booted(cloud) -> dict[str, str]:
    """Answer VM 0's order to boot, and return the attributes of its console."""
    domain = etree.fromstring(cloud.order().order["work"]["xml"])
    cloud.answer("boot", running=True)
    return dict(domain.find("devices/graphics").attrib)


def start(cloud, graphics) -> dict[str, str]:
    cloud.schedule(cloud.create(f"CPU = 0.5 MEMORY = 128 {graphics}"))
    cloud.answer("prepare", running=False)
    return booted(cloud)


def restart(cloud) -> dict[str, str]:
    cloud.act("poweroff-hard")
    cloud.answer(cloud.order().order["work"]["action"], running=False)
    cloud.act("resume")
    return booted(cloud)


def update(cloud, text):
    cloud.known(ALICE, "one.vm.updateconf", 0, TemplateArgument.parse(text), 0)


def password(cloud, *, decrypt):
    return cloud.xml("vm.info", 0, decrypt).findtext("TEMPLATE/GRAPHICS/PASSWD")


@pytest.mark.parametrize(
    ("items", "address", "expected"),
    [
        ("", "127.0.0.1", None),
        (', LISTEN = "::1"', "::1", None),
        (", LISTEN = 0.0.0.0, PASSWD = mine", "0.0.0.0", "mine"),
    ],
)
def test_a_safe_console_is_left_as_it_is(cloud, items, address, expected):
    console = start(cloud, f"GRAPHICS = [ TYPE = VNC {items} ]")
    assert (console["listen"], console.get("passwd")) == (address, expected)
    assert "GENERATED_PASSWD" not in cloud.vm().spec.vector("GRAPHICS")


@pytest.mark.parametrize("is_default", [False, True])
def test_an_open_console_gets_a_password_that_sunstone_reads_and_terraform_does_not(
    cloud, is_default
):
    if is_default:
        cloud.admin("cluster.update", 0, TemplateArgument.parse("GRAPHICS=[LISTEN=0.0.0.0]"), 1)
    console = start(cloud, "GRAPHICS = [ TYPE = VNC ]" if is_default else OPEN)
    assert (console["listen"], len(console["passwd"])) == ("0.0.0.0", 8)
    assert password(cloud, decrypt=True) == console["passwd"]
    assert password(cloud, decrypt=False) is None
    assert cloud.known.decide(tunnels.resolve, tunnels.Wanted(0, "vnc")).request["skips_password"]


def test_a_console_that_is_opened_later_gets_its_password_at_the_next_boot(cloud):
    start(cloud, "GRAPHICS = [ TYPE = VNC ]")
    update(cloud, OPEN)
    assert restart(cloud)["passwd"] == password(cloud, decrypt=True)


def test_updates_keep_the_password_that_the_guest_has_until_the_owner_sets_one(cloud):
    generated = start(cloud, OPEN)["passwd"]
    for text in (OPEN, "GRAPHICS = [ TYPE = VNC, LISTEN = 0.0.0.0, GENERATED_PASSWD = x ]"):
        update(cloud, text)
        assert password(cloud, decrypt=True) == generated
    update(cloud, "GRAPHICS = [ TYPE = VNC, LISTEN = 0.0.0.0, PASSWD = mine ]")
    assert restart(cloud)["passwd"] == password(cloud, decrypt=True) == "mine"
    request = cloud.known.decide(tunnels.resolve, tunnels.Wanted(0, "vnc")).request
    assert "skips_password" not in request
