"""Every page and dialog passes axe-core, light and dark, fits a phone, and works by keyboard.
None shows an API word, a bare ID or a negative number.

The pages come from the console's routes, and the dialogs from its forms, so none can be forgotten.
With ONEZONE_SCREENSHOTS=DIRECTORY, these tests leave a picture of each.
"""

import re

import pytest
from playwright.sync_api import expect

from lab import marketsite
from oned.console import submits
from tests.console import scenery, words

pytestmark = [pytest.mark.integration, pytest.mark.timeout(1500)]

_OBJECTS_OF_FORMS = {"vn": "networks", "zone": "hosts"}
"""Where a form's name does not begin with the singular of its objects' path."""

_OWNED_BACKUP = re.compile(r"dialog-(user|group)-delete: a bare ID, '\d+ \d\d-[A-Z]")
"""These refusals list a backup by its stored name, which is its VM's ID and a time."""

_OPEN_FORM = "(target) => import('./forms.js').then((it) => void it.openForm(target))"
_WATCH_FOCUS = """() => {
  const root = document.querySelector("dialog") ?? document;
  const native = "a[href], button, input, select, textarea, summary, [tabindex='0']";
  const usable = [...root.querySelectorAll("*")].filter((it) => it.matches(native) || it.onclick);
  window.unreached = new Set(usable.filter((it) => it.checkVisibility() && !it.disabled));
  const focused = ({ target }) =>
    getComputedStyle(target).outlineStyle !== "none" && unreached.delete(target);
  removeEventListener("focusin", window.focused);
  addEventListener("focusin", (window.focused = focused));
  return unreached.size;
}"""
_UNREACHED = "[...unreached].filter((it) => it.isConnected).map((it) => it.outerHTML.slice(0, 200))"


@pytest.fixture(scope="module")
def objects(demo):
    with marketsite.running() as site:
        yield scenery.build(demo, site)


def check(user, name, *skipped):
    """Tab must reach everything that can be used, and show where it is."""
    user.inspect(name)
    user.faults += [f"{name}: {it}" for it in words.of_page(user.page, *skipped)]
    for count in (_WATCH_FOCUS, "unreached.size && 30"):  # A date has several stops.
        for _ in range(user.page.evaluate(count) + 1):
            user.page.keyboard.press("Tab")
    user.faults += [f"{name}: Tab does not reach {it}" for it in user.page.evaluate(_UNREACHED)]


def test_every_page_of_an_administrator(demo, visit, objects):
    admin = visit(demo.url, demo.session)
    states = (f"images/{objects['backup']}", f"vms/new?template={objects['templates']}")
    for path in (
        *admin.list_paths(objects),
        *states,
        "vms/new?iso=any",
        "runbook?name=OneZoneProblem",
    ):
        admin.open_page(path)
        expect(admin.page.locator("h1")).not_to_have_text(["Not available"])
        check(admin, path.replace("/", "-").replace("?", "-"))
    for path in ("vms/999", "nowhere"):
        admin.open_page(path)
        check(admin, path.replace("/", "-"))
    admin.button("Log out").press("Enter")
    admin.page.get_by_label("User").fill("nobody")
    admin.page.get_by_label("Password").fill("wrong")
    admin.page.keyboard.press("Enter")
    admin.sees("User or password is wrong")
    check(admin, "login")


def test_the_navigation_of_a_tenant_leads_only_to_pages_that_work(demo, visit, objects):
    tenant = visit(demo.url, "jonas:a-secret")
    links = tenant.page.locator("aside a").evaluate_all("all => all.map((it) => it.hash.slice(2))")
    assert {"zone", "users", "groups"}.isdisjoint(links)
    for path in links:
        tenant.page.locator(f"aside a[href='#/{path}']").press("Enter")
        tenant.open_page(path)
        expect(tenant.page.locator("h1")).not_to_have_text("Not available")
        tenant.inspect(f"tenant-{path}")
        tenant.faults += [f"tenant-{path}: {it}" for it in words.of_page(tenant.page)]
        for empty in tenant.page.locator("div.empty").all():  # It says what to do next.
            expect(empty.locator("p").first).not_to_be_empty()
    others = ("shop-", "maria", "ci-runner", "pg-data", f'"vm":{objects["vms"]}')
    for path in (*tenant.list_paths(objects), f"images/{objects['backup']}"):
        tenant.open_page(path)
    assert [it for it in tenant.received if any(other in it for other in others)] == []

    tenant.open_page("vms")
    tenant.page.set_viewport_size({"width": 390, "height": 800})
    expect(tenant.page.get_by_role("link", name="Backups")).to_be_hidden()
    tenant.button("Pages").press("Enter")
    tenant.inspect("tenant-navigation")


def test_every_dialog(demo, visit, objects):
    admin = visit(demo.url, demo.session)
    page, unseen, dialog = admin.page, set(submits.FORMS), admin.page.get_by_role("dialog")
    # A form without questions would act at once. With a note, it waits in a dialog.
    page.route("**/form", lambda it: it.fulfill(json=_with_note(it.fetch().json())))

    def check_dialog(form, *skipped):
        expect(dialog.locator("form")).to_be_visible()  # A slow one follows a waiting dialog.
        assert dialog.evaluate("(it) => it.contains(document.activeElement)"), form
        check(admin, f"dialog-{form}", *skipped)
        page.keyboard.press("Escape")
        expect(dialog).to_have_count(0)
        unseen.remove(form)

    others = f"images/{objects['backup']}", f"networks/{_network_with_a_forward(demo)}"
    for path in (*admin.list_paths(objects), *others):
        admin.open_page(path)
        for form in sorted(unseen):
            if (button := page.locator(f"main button[data-key^='{form} ']:visible").first).count():
                button.press("Enter")
                check_dialog(form)
                expect(button).to_be_focused()
    admin.open_page("quotas")
    for form in sorted(unseen):  # They are in menus, or need another state.
        noun = form.partition("-")[0]
        target = {"form": form, "id": objects[_OBJECTS_OF_FORMS.get(noun, f"{noun}s")]}
        page.evaluate(_OPEN_FORM, target)
        check_dialog(form, ".problem")  # It may be about the item that this target lacks.
    admin.faults[:] = [it for it in admin.faults if not _OWNED_BACKUP.match(it)]


def _network_with_a_forward(demo):
    """Create a private network whose gateway forwards a port, and return its ID."""
    outside = "GATEWAY=203.0.113.1 DNS=203.0.113.53 AR=[TYPE=IP4, IP=203.0.113.10, SIZE=9]"
    public = demo.call("vn.allocate", f"NAME=internet VN_MAD=dummy BRIDGE=wan {outside}", -1)
    private = "NAME=private VN_MAD=vxlan PHYDEV=eth1 AUTOMATIC_VLAN_ID=YES"
    template = demo.call("vntemplate.allocate", private)
    network = demo.call("vntemplate.instantiate", template, "backend", f"GATEWAY_TO={public}")
    vm = demo.call("vm.allocate", f"NAME=behind CPU=1 MEMORY=64 NIC=[NETWORK_ID={network}]", True)
    demo.call("vrouter.addforward", 0, f"VM_ID={vm} PUBLIC_PORT=22")
    return network


def _with_note(form):
    is_immediate = not any(form.get(it) for it in ("fields", "warning", "refusal", "notes"))
    return form | {"notes": ["This asks nothing."]} if is_immediate else form
