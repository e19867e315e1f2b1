"""An update keeps the guards that it omits, until it names them."""

from contextlib import closing
from dataclasses import replace

import pytest

from oned.model.accounts.groups import Group
from oned.model.accounts.second_factors import has_one
from oned.model.accounts.users import User
from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import guards
from oned.model.pools.objects import MODELS
from oned.resources.accounts import groups
from oned.resources.clusters import Cluster
from oned.resources.hosts.model import Host
from oned.resources.images.model import Image
from oned.resources.networks.model import Network
from oned.resources.templates.vm_templates import VmTemplate
from oned.resources.vms.model import Vm
from oned.template import Template
from onezone_operator.fixtures import attributes as fixture_attributes
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, new_call
from tests.oned.resources.support.inventory import Inventory

REPLACE, APPEND = 0, 1
SECRET = "TWO_FACTOR_AUTH_SECRET=MFRGGZDFMZTWQ2LK"
SUNSTONE = replace(ALICE, service="serveradmin")
OBJECTS = {
    "user": (User, ALICE.uid),
    "group": (Group, 1),
    "vn": (Network, 0),
    "host": (Host, 0),
    "cluster": (Cluster, 0),
    "vm": (Vm, 0),
    "template": (VmTemplate, 0),
    "image": (Image, 2),
}


@pytest.fixture
def zone():
    with closing(Inventory()) as inventory:
        yield inventory


def update(zone, noun, text, how, caller=ONEADMIN):
    """Update the test's object of this kind, and return its new template."""
    model, oid = OBJECTS[noun]
    link = "VN_MAD=ovswitch BRIDGE=br0 " if noun == "vn" else ""
    zone(caller, f"one.{noun}.update", oid, TemplateArgument.parse(link + text), how)
    return model.load(zone, oid).template


@pytest.mark.parametrize(
    ("noun", "name", "value", "is_kept"),
    [
        ("user", "UMASK", "377", True),
        ("user", "UMASK", "277", True),
        ("user", "UMASK", "002", False),
        ("user", "VM_ADMIN_OPERATIONS", "terminate", True),
        ("user", "VM_USE_OPERATIONS", "terminate", False),
        ("group", "REQUIRE_SECOND_FACTOR", "yes", True),
        ("group", "REQUIRE_SECOND_FACTOR", "NO", False),
        ("group", "USER_QUOTA", "0", True),
        ("group", "VM_ADMIN_OPERATIONS", "terminate", True),
        ("group", "GROUP_DN", "staff", False),
        ("group", "OIDC_GROUP", "staff", False),
        ("vn", "FILTER_IP_SPOOFING", "YES", True),
        ("vn", "FILTER_MAC_SPOOFING", "YES", True),
        ("vn", "FILTER_MAC_SPOOFING", "NO", False),
        ("vn", "VLAN_ID", "7", True),
        ("host", "FENCE_AGENT", "fence_ipmilan", True),
        ("cluster", "HA_POLICY", "RESTART", True),
        ("cluster", "HA_BLOCKLIST", "YES", False),
        ("vm", "HA_POLICY", "NONE", True),
        ("vm", "HA_POLICY", "gold", False),
        ("vm", "HA_BLOCKLIST", "NO", True),
        ("image", "READONLY", "YES", True),
        ("image", "PERSISTENT_TYPE", "IMMUTABLE", True),
    ],
)
def test_what_protects_is_kept_and_what_grants_is_not(zone, noun, name, value, is_kept):
    if noun == "vm":
        zone.vm("")
    update(zone, noun, f"{name}={value}", APPEND)
    for text, how in (("NOTE=a", REPLACE), ("NOTE=a", REPLACE), (f"{name}=[]", APPEND)):
        assert update(zone, noun, text, how).get(name) == (value if is_kept else "")
    assert not update(zone, noun, f'{name}=""', APPEND).get(name)
    assert not update(zone, noun, "NOTE=a", REPLACE).get(name)


@pytest.mark.parametrize("caller", [ONEADMIN, ALICE, SUNSTONE], ids=["admin", "owner", "service"])
def test_the_key_of_a_users_guests_is_kept_whoever_updates(zone, caller):
    update(zone, "user", "TOKEN_PASSWORD=key", APPEND)
    assert update(zone, "user", "NOTE=a", REPLACE, caller).get("TOKEN_PASSWORD") == "key"
    assert not update(zone, "user", 'TOKEN_PASSWORD=""', REPLACE, caller).get("TOKEN_PASSWORD")


@pytest.mark.parametrize(
    ("kind", "name"), [(kind, name) for kind, names in guards.GENERATED.items() for name in names]
)
def test_only_an_explicit_update_removes_what_the_zone_has_generated(zone, kind, name):
    noun, model = {"NET": "vn"}.get(kind.name, kind.name.lower()), MODELS[kind]
    if noun == "vrouter":
        zone(ONEADMIN, "one.vrouter.allocate", TemplateArgument.parse("NAME=router"))
    oid = OBJECTS.get(noun, (model, 0))[1]
    value = "http://front-end/RPC2" if name == "ENDPOINT" else "7"
    with zone.draft() as draft:
        draft.edit(model, oid).template.set(name, value)
    for text, is_kept in (("NOTE=a", True), (f'{name}=""', False), ("NOTE=b", False)):
        new = TemplateArgument.parse(f"{text} VN_MAD=bridge")
        zone(ONEADMIN, f"one.{noun}.update", oid, new, REPLACE)
        assert (model.load(zone, oid).template.get(name) == value) == is_kept


def test_the_warning_says_how_to_remove_a_guard(zone):
    call = new_call(zone, ONEADMIN)
    old = Template.parse(f"FIREEDGE=[{SECRET}]")
    guards.keep(call, guards.BY_TYPE[User.KIND.type], 2, old, Template())
    (warning,) = call.warnings
    assert warning.endswith('To remove it, set TWO_FACTOR_AUTH_SECRET = ""')


@pytest.mark.parametrize("vector", ["FIREEDGE", "SUNSTONE"])
@pytest.mark.parametrize("factor", [SECRET, "WEBAUTHN_CREDENTIALS=key"])
def test_a_factor_outlasts_all_but_sunstones_own_removal(zone, vector, factor):
    update(zone, "user", f"{vector}=[{factor}]", APPEND)
    for text, how, caller in (
        ("NOTE=a", REPLACE, SUNSTONE),
        (f"{vector}=plain", APPEND, ALICE),
        (f"{vector}=[]", APPEND, ONEADMIN),
        (f'{vector}=[SCHEME="a, b"]', APPEND, SUNSTONE),
        (f"{vector}=[SCHEME=dark]", APPEND, SUNSTONE),
        (f"<ROOT><{vector}><SCHEME>dark</SCHEME></{vector}></ROOT>", APPEND, SUNSTONE),
        (f"{vector}=[SCHEME=dark]", APPEND, ALICE),
    ):
        update(zone, "user", text, how, caller)
        assert has_one(User.load(zone, ALICE.uid)), text
    template = update(zone, "user", f"{vector}=[SCHEME=dark]", APPEND, SUNSTONE)
    assert dict(template.vector(vector)) == {"SCHEME": "dark"}


@pytest.mark.parametrize(
    ("items", "caller"), [("", SUNSTONE), ('TWO_FACTOR_AUTH_SECRET=""', ALICE)]
)
def test_a_factor_that_is_its_vectors_only_item_can_be_removed(zone, items, caller):
    update(zone, "user", f"FIREEDGE=[{SECRET}]", APPEND)
    update(zone, "user", f"FIREEDGE=[{items}]", APPEND, caller)
    assert not has_one(User.load(zone, ALICE.uid))


def test_sunstones_removal_may_strip_the_quotes_of_other_items(zone):
    update(zone, "user", rf'FIREEDGE=[{SECRET}, LABELS="\"a,b\""]', APPEND)
    update(zone, "user", 'FIREEDGE=[LABELS="a,b"]', APPEND, SUNSTONE)
    assert not has_one(User.load(zone, ALICE.uid))


def test_opennebulas_command_resets_a_strict_umask(zone):
    template = update(zone, "user", "UMASK=377 TOKEN_PASSWORD=key", APPEND)
    template.remove("UMASK")
    assert "UMASK" not in update(zone, "user", template.to_text(), REPLACE)


def test_a_fence_device_stays_and_goes_with_its_agent(zone):
    device = "FENCE_AGENT=fence_ipmilan FENCE_IP=192.0.2.1 FENCE_PASSWORD=x FENCE_OPTIONS=[PLUG=1]"
    before = update(zone, "host", device, REPLACE)
    assert update(zone, "host", "FENCE_OPTIONS=[PLUG=1]", REPLACE) == before
    assert "FENCE_PASSWORD" not in update(zone, "host", 'FENCE_AGENT=""', REPLACE)


@pytest.mark.parametrize(
    ("network", "name", "value", "is_kept"),
    [
        ("", "FILTER_IP_SPOOFING", "YES", True),
        ("", "FILTER_IP_SPOOFING", "NO", False),
        ("", "SECURITY_GROUPS", "0", True),
        ('SECURITY_GROUPS=""', "SECURITY_GROUPS", "0", True),
        ("", "VLAN_ID", "7", True),
        ("VLAN_ID=5", "VLAN_ID", "7", False),
    ],
)
def test_the_guards_of_an_address_range(zone, network, name, value, is_kept):
    def has_it_after(item):
        zone(ONEADMIN, "one.vn.update_ar", 0, TemplateArgument.parse(f"AR=[AR_ID=0, {item}]"))
        return name in Network.load(zone, 0).ranges[0].attributes

    update(zone, "vn", network, APPEND)
    assert has_it_after(f"{name}={value}")
    assert has_it_after("SIZE=8") == is_kept
    assert not has_it_after(f'{name}=""')


@pytest.mark.parametrize("password", ["PASSWD=secret", "RANDOM_PASSWD=YES"])
@pytest.mark.parametrize("end", ['TYPE=VNC, PASSWD=""', "TYPE=VNC, RANDOM_PASSWD=NO", "TYPE=NONE"])
def test_a_console_keeps_its_password(zone, password, end):
    def password_after(items):
        text = TemplateArgument.parse(f"GRAPHICS=[{items}]")
        zone(ALICE, "one.vm.updateconf", vm.oid, text, REPLACE)
        return (Vm.load(zone, vm.oid).spec.vector("GRAPHICS") or {}).get("PASSWD")

    vm = zone.vm(f"GRAPHICS=[TYPE=VNC, {password}]")
    assert password_after("TYPE=VNC, KEYMAP=de") == vm.spec.vector("GRAPHICS")["PASSWD"]
    assert not password_after(end)


def test_oneadmins_factor_from_an_earlier_release_can_only_be_removed(zone):
    def append(text):
        zone(ONEADMIN, "one.user.update", 0, TemplateArgument.parse(text), APPEND)

    with zone.draft() as draft:
        draft.edit(User, 0).template = Template.parse(f"FIREEDGE=[{SECRET}]")
    append("FIREEDGE=[SCHEME=dark]")
    with pytest.raises(Failure, match="cannot have a second factor"):
        append(f"SUNSTONE=[{SECRET}AA]")
    with pytest.raises(Failure, match="web console"):
        zone(ONEADMIN, "one.user.resetfactor", 0)
    zone(replace(ONEADMIN, via="console"), "one.user.resetfactor", 0)
    assert not has_one(User.load(zone, 0))


@pytest.mark.parametrize(
    ("items", "is_kept"),
    [
        ("FIRMWARE=UEFI, ARCH=x86_64", True),
        ("FIRMWARE=uefi, MACHINE=q35", True),
        ("FIRMWARE=UEFI, FIRMWARE_SECURE=NO", False),
        ('FIRMWARE=UEFI, FIRMWARE_SECURE=""', False),
        ("FIRMWARE=UEFI, MACHINE=pc", False),
        ("FIRMWARE=BIOS", False),
    ],
)
def test_secure_boot_stays_with_its_firmware(zone, items, is_kept):
    vm = zone.vm("OS=[FIRMWARE=UEFI, FIRMWARE_SECURE=YES]")
    zone(ALICE, "one.vm.updateconf", vm.oid, TemplateArgument.parse(f"OS=[{items}]"), REPLACE)
    assert (Vm.load(zone, vm.oid).spec.vector("OS").get("FIRMWARE_SECURE") == "YES") == is_kept


def test_the_operator_knows_which_attributes_to_empty():
    declared = [guard for of_type in guards.BY_TYPE.values() for guard in of_type]
    names = {guard.path for guard in declared if "/" not in guard.path and not guard.is_quiet}
    assert names | {"FORMER_DEFAULTS"} == fixture_attributes.GUARDS


@pytest.mark.parametrize(
    ("old", "new", "warnings"),
    [
        ('GROUP_DN="cn=a" OIDC_GROUP=a OIDC_GROUP=b', "", 2),
        ('OTHER_DIRECTORY="cn=a, dc=org"', "", 1),
        ('OIDC_GROUP=a GROUP_DN="" NOTE="a=b"', 'OIDC_GROUP=""', 0),
    ],
)
def test_an_omitted_mapping_ends_with_a_warning(zone, old, new, warnings):
    call = new_call(zone, ONEADMIN)
    group = replace(Group.load(zone, 1), template=Template.parse(new))
    groups.RESOURCE.after_update(call, group, Template.parse(old))
    assert str(call.warnings).count("suspended") == warnings


@pytest.mark.parametrize("how", [REPLACE, APPEND])
@pytest.mark.parametrize("name", ["PASSWD", "RANDOM_PASSWD"])
def test_a_template_keeps_its_console_password_until_it_is_emptied(zone, name, how):
    def console_after(text):
        return dict(update(zone, "template", text, how).vector("GRAPHICS"))

    zone(ALICE, "one.template.allocate", TemplateArgument.parse("NAME=t"))
    locked = console_after(f"GRAPHICS=[TYPE=VNC, {name}=YES]")
    assert console_after("GRAPHICS=[TYPE=VNC]") == locked
    wanted = {"GRAPHICS": [{"TYPE": "VNC"}]}
    console_after(fixture_attributes.render_console_opening({"GRAPHICS": [locked]}, wanted))
    assert console_after("GRAPHICS=[TYPE=VNC]") == {"TYPE": "VNC"}


@pytest.mark.parametrize(("item", "warns"), [("PORT=5901", True), ("PASSWD=secret", False)])
def test_a_fixed_port_or_password_ends_a_random_password(zone, item, warns):
    call = new_call(zone, ONEADMIN)
    old = Template.parse("GRAPHICS=[TYPE=VNC, RANDOM_PASSWD=YES]")
    new = Template.parse(f"GRAPHICS=[TYPE=VNC, {item}]")
    guards.keep(call, guards.BY_TYPE[VmTemplate.KIND.type], 0, old, new)
    assert "RANDOM_PASSWD" not in new.vector("GRAPHICS")
    assert bool(call.warnings) == warns
