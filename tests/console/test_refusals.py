"""A bad answer marks its own field, also when the leader or the master zone refuses it."""

import json
import secrets
import time
import urllib.request
from http.cookiejar import CookieJar

import pytest
from lxml.etree import fromstring
from playwright.sync_api import expect

from lab import marketsite
from lab.cloudlab.cloud import settle
from oned.console.submits import FORMS
from oned.model.tables import levels
from tests.console import scenery

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

ADMIN, TENANT = "admin", "tenant"
_SECRETS = {"PASSWORD": "password", "REPEATED": "password"}
_RANGE = {"IP": "10.8.0.1", "SIZE": "9"}
GOOD = {
    "user-create": _SECRETS,
    "user-password": _SECRETS,
    "vn-create": _RANGE,
    "vn-add-range": _RANGE,
    "image-download": {"PATH": "http://127.0.0.1:9/disk"},
    "image-upload": {"PATH": "disk", "UPLOAD_BYTES": "9"},
}
"""Answers to the required fields that have no default, other than NAME."""

BAD = [
    # Who, form, the field, its answer, how the refusal begins, and other answers.
    (ADMIN, "host-create", "NAME", "h", "A host's name has 2 to 63 letters"),
    (ADMIN, "host-create", "NAME", "taken", "This name is taken by another host"),
    (ADMIN, "host-create", "CLUSTER", "99", "There is no cluster 99."),
    (ADMIN, "user-create", "NAME", "maria", "This name is taken by another user."),
    (ADMIN, "user-create", "NAME", "a b", "A name cannot contain spaces."),
    (ADMIN, "user-create", "GROUP", "99", "There is no group 99."),
    (ADMIN, "user-create", "PASSWORD", "ab ", "Invalid password", {"REPEATED": "ab "}),
    (ADMIN, "user-password", "PASSWORD", "ab ", "Invalid password", {"REPEATED": "ab "}),
    (ADMIN, "user-quota-datastore", "ID", "x", "ID must be a whole number from 0 up."),
    (ADMIN, "group-create", "NAME", "a" * 129, "Use at most 128 characters."),
    (ADMIN, "vn-create", "NAME", "public", "This name is taken by another network"),
    (ADMIN, "vn-create", "BRIDGE", "", "A network that is set up by hand", {"VN_MAD": "dummy"}),
    (ADMIN, "vn-create", "VLAN_ID", "5000", "The ID must be", {"VN_MAD": "802.1Q", "PHYDEV": "e"}),
    (ADMIN, "vn-create", "SIZE", "300", "The number of addresses", {"IP": "255.255.255.0"}),
    (ADMIN, "vn-add-range", "SIZE", "300", "The number of addresses", {"IP": "255.255.255.0"}),
    (ADMIN, "vn-rename", "NAME", "a/b", "A name cannot contain /."),
    (ADMIN, "secgroup-create", "NAME", "web", "This name is taken by another security group"),
    (ADMIN, "secgroup-rule", "RANGE", "22;23", "Write ports as in"),
    (ADMIN, "secgroup-rule", "RANGE", "90:80", "Write the lower port first."),
    (ADMIN, "secgroup-rule", "ICMP_TYPE", "300", "ICMP type must be", {"PROTOCOL": "ICMP"}),
    (ADMIN, "secgroup-rule", "IP", "::1", "ICMP does not apply", {"PROTOCOL": "ICMP"}),
    (ADMIN, "secgroup-rule", "NETWORK_ID", "0", "A rule has either", {"IP": "10.0.0.1"}),
    (ADMIN, "image-rename", "NAME", "pg-data", "This name is taken by another image"),
    (ADMIN, "image-upload", "DATASTORE_ID", "0", "New images can only be"),
    (ADMIN, "image-upload", "FILE_DATASTORE", "99", "There is no datastore", {"TYPE": "KERNEL"}),
    (ADMIN, "image-download", "NAME", "pg-data", "This name is taken by another image"),
    (ADMIN, "image-restore", "NAME", "a/b", "A name cannot contain /."),
    (ADMIN, "image-restore", "DATASTORE_ID", "0", "Destination can be only"),
    (ADMIN, "app-import", "NAME", "a/b", "A name cannot contain /."),
    (ADMIN, "template-create", "NAME", "web-server", "This name is taken by another template"),
    (ADMIN, "template-edit", "TEXT", "DISK=[", "Line 1, column"),
    (TENANT, "vm-create", "NAME", "a/b", "A name cannot contain /."),
    (TENANT, "vm-create", "CPU", "3", "This would exceed your quota for CPU, which is 4."),
    (TENANT, "vm-create", "MEMORY", "16G", "This would exceed your quota for memory, which is 16"),
    (TENANT, "vm-create", "DISK0", "1G", "The disk cannot be smaller than its image: 8 GB."),
    (TENANT, "vm-create", "NIC0", "99", "There is no virtual network 99."),
    (TENANT, "vm-rename", "NAME", "a/b", "A name cannot contain /."),
    (TENANT, "vm-resize", "MEMORY", "2G", "This value is not possible while the VM runs. Power"),
    (TENANT, "vm-resize", "CPU", "4", "This would exceed your quota for CPU"),
    (TENANT, "vm-disk-attach", "IMAGE_ID", "99", "There is no image 99."),
    (TENANT, "vm-disk-resize", "SIZE", "1G", "New disk size has to be greater"),
    (TENANT, "vm-iso-attach", "IMAGE_ID", "99", "There is none that you may use."),
    (TENANT, "vm-nic-attach", "IP", "10.9.9.9", "This address is in use, or not part of"),
    (TENANT, "vm-nic-attach", "NETWORK_ID", "99", "There is no", {"IP": "10.9.9.9"}),
    (TENANT, "vm-sg-detach", "GROUP_ID", "99", "The NIC does not have this security group."),
    (TENANT, "vm-snapshot-create", "NAME", "a" * 129, "The name of a snapshot must be"),
    (TENANT, "vm-disk-snapshot-create", "DISK_ID", "9", "VM disk does not exist."),
    (TENANT, "vm-schedule", "DISK_ID", "x", "ARGS of", {"ACTION": "disk-snapshot-create"}),
    (ADMIN, "vm-backup", "DATASTORE_ID", "100", "Datastore needs to be of type BACKUP."),
    (ADMIN, "vm-migrate", "HOST_ID", "99", "There is no host 99."),
    (ADMIN, "vm-lock", "LEVEL", "9", "Wrong lock level"),
]


class Page:
    """Sends what the console's script sends, for the objects of the scenery."""

    def __init__(self, url, session, objects):
        self._url, self._objects = url, objects
        cookies = urllib.request.HTTPCookieProcessor(CookieJar())
        self._opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), cookies)
        user, _, password = session.partition(":")
        self._post("session", {"user": user, "password": password})

    def _post(self, path, body):
        headers = {"Origin": self._url.removesuffix("/console/"), "X-OneZone-Console": "1"}
        headers["Content-Type"] = "application/json"
        request = urllib.request.Request(self._url + path, json.dumps(body).encode(), headers)
        with self._opener.open(request) as response:
            return json.load(response)

    def _filled(self, form, answers):
        noun = {"vm-create": "template", "image-restore": "backup"}.get(form, form.split("-")[0])
        oid = self._objects.get({"vn": "networks", "backup": noun}.get(noun, f"{noun}s"), -1)
        target = {"form": form, "id": oid, "item": 0 if noun == "vm" else -1}
        asked = self._post("form", target)["fields"]
        name = {"NAME": "unused"} if any(it["name"] == "NAME" for it in asked) else {}
        return target | {"values": name | GOOD.get(form, {}) | answers}

    def describe(self, form, answers):
        return self._post("form", self._filled(form, answers))

    def submit(self, form, answers):
        sent = {"key": f"{int(time.time())}-{secrets.token_hex(8)}", "level": levels.LATEST}
        return self._post("submit", self._filled(form, answers) | sent)


@pytest.fixture(scope="module")
def objects(demo):
    with marketsite.running() as site:
        found = scenery.build(demo, site)
        vm = found["vms"]
        settle(lambda: "<LCM_STATE>3<" not in demo.call("vm.info", vm))
        demo.call("vm.snapshotdelete", vm, 0)  # It would forbid changes of the disk.
        demo.call("host.allocate", "taken", "dummy", "dummy", -1)
        settle(lambda: "<LCM_STATE>3<" not in demo.call("vm.info", vm))
        yield found


@pytest.fixture(scope="module")
def on_follower(demo, objects):
    url = demo.url_of(demo.followers()[0])
    return {ADMIN: Page(url, demo.session, objects), TENANT: Page(url, scenery.TENANT, objects)}


@pytest.mark.parametrize("case", BAD, ids=lambda case: f"{case[1]} {case[2]}={case[3][:12]}")
def test_the_leaders_refusal_marks_the_field_on_a_follower(on_follower, case):
    who, form, field, answer, beginning, *others = case
    answers = dict(*others) | {field: answer}
    late = on_follower[who].submit(form, answers)
    assert (late["field"], late["error"][: len(beginning)]) == (field, beginning), late
    if FORMS[form].REHEARSES:
        early = on_follower[who].describe(form, answers)
        assert early["refusal"] == {"field": field, "text": late["error"]}


@pytest.mark.parametrize("who", [ADMIN, TENANT])
def test_no_answer_in_any_form_marks_another_field_or_none(on_follower, who):
    page, wrong, refused = on_follower[who], [], 0
    for form in FORMS:
        shown = page.describe(form, {})
        for field in (it["name"] for it in shown["fields"] if it["control"] != "password"):
            for answer in ("99999", "-7", "a/b c"):
                refusal = page.describe(form, {field: answer}).get("refusal")
                if refusal and refusal != shown.get("refusal"):
                    refused += 1
                    if refusal["field"] != field:
                        wrong.append((form, field, answer, refusal))
    assert wrong == []
    assert refused > 100


def test_the_dialog_shows_the_refusal_at_the_field(demo, objects, visit):
    admin = visit(demo.url, demo.session)
    admin.go("hosts", "Hosts")
    admin.button("Add host").click()
    name = admin.page.get_by_role("dialog").get_by_label("Name", exact=True)
    name.fill("h")
    expect(name).to_have_attribute("aria-invalid", "true")
    admin.sees("A host's name has 2 to 63 letters", "dialog")
    admin.inspect("refused-host")


def test_the_masters_refusal_marks_the_field_in_a_slave_zone(demo, objects):
    demo.python("-m", "oned", "demo", "--zones", "2", "--dir", str(demo.directory))
    (slave,) = fromstring(demo.call("zonepool.info")).xpath("ZONE[ID != 0]")
    url = slave.findtext("TEMPLATE/ENDPOINT").replace("/RPC2", "/console/")
    assert url != demo.url
    page = Page(url, demo.session, objects)
    shared = [it for it in BAD if it[1] in {"user-create", "user-password", "group-create"}]
    assert shared
    for _, form, field, answer, beginning, *others in shared:
        late = page.submit(form, dict(*others) | {field: answer})
        assert (late["field"], late["error"][: len(beginning)]) == (field, beginning)
