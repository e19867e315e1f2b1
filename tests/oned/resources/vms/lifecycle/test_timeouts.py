"""Each order gets its timeout from TIMEOUTS."""

from contextlib import closing
from dataclasses import replace

import pytest

from oned.config import parse_config
from oned.model.calls.template_argument import TemplateArgument
from tests.oned.resources.support.backup_zone import VAULT, Backups
from tests.oned.resources.support.life_cycle import Cloud


@pytest.mark.parametrize(
    ("setting", "expected"),
    [
        ("", (300, 21600, 60)),
        ("TIMEOUTS = [ COMMAND = 900 ]", (900, 21600, 60)),
        ("TIMEOUTS = [ COPY = 90000, UNPLUG = 600 ]", (300, 90000, 600)),
    ],
)
def test_orders_have_the_configured_timeouts(known, setting, expected):
    known.config = replace(known.config, timeouts=parse_config(setting).timeouts)
    cloud, found = Cloud(known), []
    cloud.start()

    def note_and_answer(action):
        found.append(cloud.order().order["timeout_seconds"])
        cloud.answer(action)

    cloud.act("reboot")
    note_and_answer("reboot")
    cloud.admin("vm.attach", 0, TemplateArgument.parse("DISK = [TYPE = fs, SIZE = 1]"))
    note_and_answer("create-disk")
    cloud.answer("plug")
    cloud.admin("vm.detach", 0, int(cloud.vm().spec.vectors("DISK")[-1]["DISK_ID"]))
    note_and_answer("unplug")
    assert tuple(found) == expected


@pytest.mark.parametrize(("setting", "expected"), [("COPY = 99", 172800), ("BACKUP = 99", 99)])
def test_backups_and_restores_have_their_own_timeout(setting, expected):
    with closing(Backups()) as zone:
        timeouts = parse_config(f"TIMEOUTS = [ {setting} ]").timeouts
        zone.config = replace(zone.config, timeouts=timeouts)
        zone.boot()
        zone.admin("vm.backup", 0, VAULT, False)
        orders = [zone.order().order]
        zone.finish()
        zone.describe(disks=("disk.0",))
        zone.act("poweroff")
        zone.admin("vm.restore", 0, zone.backups()[0], -1, -1)
        orders.append(zone.order().order)
    found = [(it["work"]["action"], it["timeout_seconds"]) for it in orders]
    assert found == [("capture", expected), ("restore-disks", expected)]
