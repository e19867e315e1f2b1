"""A size with a plus sign is a total, and gets a warning."""

import pytest

from oned.model.calls.template_argument import TemplateArgument
from tests.oned.resources.support.backup_zone import Backups
from tests.oned.resources.support.decisions import METHODS, ONEADMIN, new_call

text = TemplateArgument.parse


@pytest.mark.parametrize(
    ("method", "arguments"),
    [
        ("vm.diskresize", (0, 0, "+1G")),
        ("vm.resize", (0, text("MEMORY=+1G"), False)),
        ("vm.attach", (0, text("DISK=[TYPE=fs, SIZE=+1G]"))),
        ("vm.allocate", (text("CPU=1 MEMORY=+1G"), True)),
        ("image.allocate", (text("NAME=new TYPE=DATABLOCK SIZE=+1G"), 1, False)),
        ("user.quota", (2, text("VM=[MEMORY=+1G]"))),
    ],
)
def test_warning(method, arguments):
    zone = Backups()
    zone.admin("vm.action", "poweroff", zone.boot())
    zone.finish()
    call = new_call(zone, ONEADMIN, f"one.{method}")
    METHODS.get(call.method).handler(call, *arguments)
    assert "+1G sets the size to 1G, and does not add to it." in " ".join(call.warnings)
