"""No view, form or audit record shows a secret to a user with only USE, or to a later owner."""

from oned.console.forms.base import FORMS
from oned.console.live import VIEWS
from tests.oned.api.conftest import Client
from tests.oned.console.browser import describe
from tests.oned.resources.support.planted_secrets import FORMER, MACHINE, found


async def all_that_is_shown(browser) -> str:
    """Return each view and form of the objects with the ID 0, the lists, and the audit trail."""
    shown = [await browser.view(view=view, id=oid) for view in VIEWS for oid in (-1, 0)]
    shown += [await describe(browser, form, 0, 0) for form in FORMS]
    client = Client(int(browser.origin.rpartition(":")[2]), "alice:a-secret")
    return str([*shown, await client("zone.audit")])


async def test_an_onlooker_finds_no_secret(admin, one, alice):
    await one("vm.allocate", f"NAME = web {MACHINE}", True)
    await one("vm.chmod", 0, 1, 1, 0, 0, 0, 0, 1, 0, 0)
    await one("template.allocate", "NAME=web CPU=1 MEMORY=64 GRAPHICS=[TYPE=VNC, PASSWD=hush]")
    await one("template.chmod", 0, 1, 1, 0, 0, 0, 0, 1, 0, 0)
    shown = await all_that_is_shown(alice)
    assert "payroll" in shown
    assert found(shown) == set()
    assert found(await admin.view(view="template-text", id=0)) == {"hush"}


async def test_a_later_owner_finds_nothing_of_the_former_one(one, alice):
    await one("vm.allocate", f"NAME={FORMER} CPU=1 MEMORY=64 DESCRIPTION={FORMER}-text", True)
    await one("vm.update", 0, "DESCRIPTION = payroll", 0)
    await one("vm.rename", 0, "web")
    await one("vm.chown", 0, 2, 1)
    shown = await all_that_is_shown(alice)
    assert "payroll" in shown
    assert found(shown, FORMER) == set()
    assert FORMER in await one("zone.audit")
