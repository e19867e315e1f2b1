"""A VM is created in the console, boots on a real host, and is typed into through noVNC."""

import pytest
from playwright.sync_api import expect

from lab.cloudlab import gates
from lab.cloudlab.cloud import Cloud, settle, vm_template
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Fault
from lab.hostlab import guests
from tests.cloud.conftest import debian, lab, zone  # noqa: F401 (fixtures)
from tests.console.scenery import SHELL_ON_SCREEN

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(600)]

INPUTS = """USER_INPUTS = [SITE = "M|text|Name of the site", WORKERS = "M|range|Workers|1..16|4",
    TIER = "M|list|Tier|staging,production|staging", SECRET = "O|password|Password"]
    INPUTS_ORDER = "SITE,TIER" """

_LIT_PIXELS = """(canvas) => canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height)
  .data.filter((value, index) => index % 4 === 0 && value > 0).length"""


def console_of(client):
    return client.endpoint.replace("/RPC2", "/console/"), client.session


def test_a_vm_is_created_boots_and_takes_keys(zone, lab, visit):  # noqa: F811
    leader, _ = zone.leader()
    cloud = Cloud(zone.client(avoiding=leader), lab)
    template = vm_template(cloud.import_image("linux", guests.linux()), guests.LINUX_MEMORY_MB)
    template = template.replace('"$NAME"', f'"$SITE", START_SCRIPT_BASE64 = "{SHELL_ON_SCREEN}"')
    cloud.ensure("template", "web", f"{template} GRAPHICS = [TYPE = VNC] {INPUTS}")
    admin = visit(*console_of(cloud.client))
    page = admin.page

    admin.go("vms/new", "Name of the site")
    page.get_by_label("Name", exact=True).fill("shop")
    page.get_by_label("Name of the site").fill("example")
    page.get_by_label("Tier").select_option("production")
    admin.inspect("inputs")
    with gates.hold_all(lab):
        admin.button("Create VM").click()
        admin.sees("In progress")
        admin.go("operations", "shop")
        admin.sees(lab.hosts[0].address.rpartition(".")[0])
        admin.inspect("operations-busy")
        page.get_by_role("link", name="shop").click()
    admin.has_state("Running")
    guest = Guest(cloud, zone, cloud.find("vm", "shop"))
    assert cloud.info("vm", guest.vm).findtext("USER_TEMPLATE/TIER") == "production"

    page.get_by_role("link", name="Screen").click()
    admin.sees("Connected")
    assert guest.page()["hostname"] == "example"
    canvas = page.locator("canvas")
    lit = canvas.evaluate(_LIT_PIXELS)
    canvas.click()
    page.keyboard.type("hostname typed\n", delay=50)
    settle(lambda: guest.page()["hostname"] != "typed" and "the keys have not arrived")
    settle(lambda: canvas.evaluate(_LIT_PIXELS) == lit and "the screen has not changed")
    page.keyboard.press("Control+Alt+Shift")
    expect(page.get_by_role("heading", level=1)).to_be_focused()

    zone.inject(Fault.KILL, leader)
    page.get_by_label("Line to type").fill("hostname After-1_B")
    page.keyboard.press("Enter")
    settle(lambda: (found := guest.page()["hostname"]) != "After-1_B" and found, 30)
    admin.inspect("screen")
    zone.heal()
    admin.go(f"vms/{guest.vm}", "peak")
    admin.inspect("graphs")

    zone.configure(lambda _name: 'CONSOLE = [NOVNC = "/nowhere"]')
    admin.go(f"vms/{guest.vm}/screen", "apt-get install novnc")


def test_a_host_that_fails_says_why_and_is_fenced(zone, lab, visit):  # noqa: F811
    zone.heal()
    cloud = Cloud(zone.client(), lab)
    host = cloud.ensure("host", "127.0.0.1", "", "qemu", "qemu", -1)  # It has no SSH server.
    admin = visit(*console_of(cloud.client))
    admin.go(f"hosts/{host}", "This host cannot run VMs")
    admin.inspect("host-error")
    admin.confirm("Confirm fencing")
    admin.sees("Fenced")
    admin.go("zone", "127.0.0.1 is out of service")


def test_a_check_shows_a_finding_until_it_is_fixed(zone, lab, visit):  # noqa: F811
    zone.heal()
    cloud, host = Cloud(zone.client(), lab), lab.hosts[1]
    admin = visit(*console_of(cloud.client))
    admin.go(f"hosts/{cloud.host_id(host)}", "Virtual machines")
    fix = "sudo ip link set dev eth1 mtu 1500"
    for mtu, count in (("1400", 1), ("1500", 0)):
        host.run("sudo", "ip", "link", "set", "dev", "eth1", "mtu", mtu)
        admin.button("Check").click()
        expect(admin.page.locator("main")).to_contain_text("Checked on", timeout=25_000)
        expect(admin.page.get_by_text(fix, exact=True)).to_have_count(count, timeout=25_000)
