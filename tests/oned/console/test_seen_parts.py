"""A dialog acts on the disk, snapshot or range that it showed, or refuses."""

import inspect
import re

import pytest

from oned.api import shown_parts
from oned.console.forms.base import FORMS, Form
from oned.console.viewer import Viewer
from oned.resources.catalogue import all_methods
from tests.oned.console.browser import describe, submit

OF_WHOLE_OBJECTS = {
    f"{noun}_id"
    for noun in (
        *("user", "group", "host", "cluster", "datastore", "image", "template", "secgroup"),
        *("vmgroup", "marketplace", "app"),
    )
}
"""The IDs that are never reused."""
HARMLESS = {("backupjob", "sched_id"), ("vrouter", "forward_id"), ("zone", "server_id")}
"""The IDs of jobs' actions and of forwards are never reused. A server is only asked to lead."""


def parts_named_by(form):
    """The parameters of a form's methods that name something with a reusable ID."""
    written = [it for it in form.__mro__ if issubclass(it, Form) and "__firstlineno__" in vars(it)]
    sources = "".join(map(inspect.getsource, written))
    for name in re.findall(r'"(one\.\w+\.\w+)"', sources):
        method = all_methods().get(name)
        for parameter in method.parameters if method.writes else ():
            if parameter.name.endswith("_id") and parameter.name not in OF_WHOLE_OBJECTS:
                yield name.split(".")[1], parameter.name


def test_every_form_that_names_a_part_shows_its_fingerprint():
    checked = set()
    for name, form in FORMS.items():
        owners = {noun for noun, _ in form(None, 0, 0, {}).owners()}
        for noun, parameter in set(parts_named_by(form)) - HARMLESS:
            if parameter == "increment_id":
                assert "image" in owners, name
            else:
                assert parameter in shown_parts.PARAMETERS.get(noun, ()), (name, parameter)
                assert noun in owners, name
            checked.add(name)
    assert checked >= {"vm-disk-detach", "vm-disk-snapshot-revert", "vm-restore", "vn-remove-range"}


@pytest.fixture
async def replace_range(one):
    def range_at(number):
        return f"AR = [TYPE = IP4, IP = 10.0.{number}.1, SIZE = 9]"

    async def replace():
        await one("vn.rm_ar", 0, 0)
        await one("vn.add_ar", 0, range_at(1))

    await one("vn.allocate", f"NAME = lan VN_MAD = dummy BRIDGE = lan {range_at(0)}", -1)
    return replace


def before_each_write(monkeypatch, change):
    """Make another user's change arrive between the console's checks and its call."""
    write = Viewer.write

    async def late(*arguments, **options):
        await change()
        return await write(*arguments, **options)

    monkeypatch.setattr(Viewer, "write", late)


@pytest.mark.parametrize("is_racing", [False, True])
async def test_a_newer_part_with_the_same_id_survives(
    admin, one, replace_range, monkeypatch, is_racing
):
    opened = {"seen": (await describe(admin, "vn-remove-range", 0, 0))["parts"]}
    if is_racing:
        before_each_write(monkeypatch, replace_range)
    else:
        await replace_range()
    assert "replaced meanwhile" in (await submit(admin, "vn-remove-range", 0, 0, opened))["error"]
    assert len((await one("vn.info", 0)).AR_POOL.AR) == 1


async def test_another_change_of_the_object_does_not_matter(admin, one, replace_range):
    opened = {"seen": (await describe(admin, "vn-remove-range", 0, 0))["parts"]}
    await one("vn.add_ar", 0, "AR = [TYPE = ETHER, SIZE = 9]")
    assert "error" not in await submit(admin, "vn-remove-range", 0, 0, opened)


async def test_saving_a_rule_does_not_undo_another_users_rule(admin, one, monkeypatch):
    group = await one("secgroup.allocate", "NAME = web")
    rule = "RULE = [PROTOCOL = UDP, RULE_TYPE = INBOUND]"
    before_each_write(monkeypatch, lambda: one("secgroup.update", group, rule, 1))
    answer = await submit(admin, "secgroup-rule", group, RULE_TYPE="INBOUND", PROTOCOL="TCP")
    assert "replaced meanwhile" in answer["error"]
