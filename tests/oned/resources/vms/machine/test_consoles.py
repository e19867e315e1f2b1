"""A console listens on loopback unless it has a password."""

import pytest
from lxml import etree

from oned.model.calls.template_argument import TemplateArgument
from oned.model.pools import objects
from oned.resources.problems import guests, sources
from oned.resources.vms.guest import tunnels
from oned.resources.vms.model import Vm
from oned.template import Vector
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.life_cycle import Cloud

OPEN = "GRAPHICS = [ TYPE = VNC, LISTEN = 0.0.0.0 ]"
RANDOM = "GRAPHICS = [ TYPE = VNC, LISTEN = 0.0.0.0, RANDOM_PASSWD = YES ]"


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


def exposure(cloud) -> str:
    """Return the cause of the problem with VM 0's console, if it has one."""
    (source,) = (it for it in sources.ALL if it.read is guests.of_vm_console)
    if not cloud.known.decide(source.narrow, [0]):
        return ""
    _, body = objects.read_body(cloud.known, Vm.KIND, 0)
    return "".join(it.cause for it in source.read(None, body))


def store(cloud, **items):
    with cloud.known.draft() as draft:
        spec = draft.edit(Vm, 0).spec
        spec.set("GRAPHICS", Vector({**spec.vector("GRAPHICS"), **items}))


@pytest.mark.parametrize(("text", "key"), [(OPEN, "GENERATED_PASSWD"), (RANDOM, "PASSWD")])
def test_the_former_owners_password_is_a_problem_until_a_boot_replaces_it(cloud, text, key):
    start(cloud, text)
    store(cloud, **{key: (former := "former")})  # These tests' calls all draw the same password.
    assert not exposure(cloud)
    cloud.admin("vm.chown", 0, ONEADMIN.uid, -1)
    assert password(cloud, decrypt=True) == former
    cloud.admin("vm.updateconf", 0, TemplateArgument.parse("FEATURES = [ACPI = YES]"), 1)
    assert exposure(cloud) == "A former owner knows its password."
    cloud.admin("vm.chown", 0, ALICE.uid, -1)
    assert former != restart(cloud)["passwd"] == password(cloud, decrypt=True)
    assert not exposure(cloud)


def test_a_password_that_the_new_owner_sets_is_not_replaced(cloud):
    start(cloud, RANDOM)
    for owner in (ONEADMIN, ALICE):
        cloud.admin("vm.chown", 0, owner.uid, -1)
    update(cloud, RANDOM.replace("]", ", PASSWD = mine ]"))
    assert restart(cloud)["passwd"] == "mine"


@pytest.mark.parametrize(("address", "is_open"), [("0.0.0.0", True), ("127.0.0.1", False)])
def test_a_console_that_has_run_without_a_password_is_a_problem_until_a_boot(
    cloud, address, is_open
):
    start(cloud, "GRAPHICS = [ TYPE = VNC ]")
    store(cloud, LISTEN=address)
    assert exposure(cloud).startswith("It has no password") == is_open
    restart(cloud)
    assert not exposure(cloud)
