"""A file goes from Chromium to a real storage host: through any server, and despite failures."""

import hashlib
import random
import subprocess

import pytest
from playwright.sync_api import expect

from lab.cloudlab.cloud import DATASTORES, NAME, settle
from lab.cloudlab.servers import Fault
from tests.cloud.conftest import cloud, debian, lab, zone  # noqa: F401 (fixtures)

# ruff: noqa: F811 (fixtures)

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(600)]

DISK = b"boot" + random.Random(0).randbytes((3 << 20) - 4)
PROXY_LIMIT = 1 << 20


@pytest.fixture
def disk(tmp_path):
    (file := tmp_path / "disk.img").write_bytes(DISK)
    return file


@pytest.fixture
def tenant(cloud, zone, visit):
    """A user's tab, on a follower."""
    if "carol" not in cloud.call("userpool.info"):
        cloud.call("user.allocate", "carol", "a-secret", "core", [])
    cloud.call("user.quota", 2, f"DATASTORE=[ID={cloud.find('datastore', NAME)}, SIZE=10]")
    cloud.client = zone.client(avoiding=zone.leader()[0])
    user = visit(cloud.client.endpoint.replace("/RPC2", "/console/"), "carol:a-secret")
    user.go("images", "Upload image")
    return user


def choose(user, button, file):
    with user.page.expect_file_chooser() as chooser:
        user.button(button).press("Enter")
    chooser.value.set_files(file)


def upload(user, file):
    choose(user, "Upload image", file)
    user.answer("Datastore", NAME, user.page.get_by_role("dialog"))
    user.button("Upload").click()


def behind_a_proxy(user, halfway):
    """Limit the size of requests, and let ``halfway`` decide on the first part after 1 MB."""
    waiting = [halfway]

    def forward(route):
        if len(route.request.post_data_buffer or b"") > PROXY_LIMIT:
            route.fulfill(status=413, body="<html>Too large</html>")
        elif waiting and int(route.request.url.partition("offset=")[2] or 0) >= 1 << 20:
            waiting.pop()(route)
        else:
            route.continue_()

    user.page.route("**/upload/*", forward)
    return waiting


def stored(cloud):
    return list(cloud.lab.hosts[0].path(f"{DATASTORES}/{cloud.find('datastore', NAME)}").iterdir())


def has_arrived(cloud):
    file = cloud.image_file(cloud.find("image", "disk"))
    return stored(cloud) == [file] and file.read_bytes() == DISK


@pytest.mark.parametrize("length", [0, 1, 55, 56, 63, 64, 119, (1 << 21) + 57])
def test_the_page_computes_sha256(tenant, length):
    script = """async (length) => (await import("./sha256.js")).sha256(
      new Blob([Uint8Array.from({ length }, (_, index) => index % 251)]))"""
    data = bytes(index % 251 for index in range(length))
    assert tenant.page.evaluate(script, length) == hashlib.sha256(data).hexdigest()


def test_an_upload_shows_progress_and_survives_the_leader(cloud, zone, tenant, disk):
    held = []
    behind_a_proxy(tenant, held.append)
    upload(tenant, disk)
    tenant.sees("MB of 3 MB", ".upload")
    tenant.sees("Uploading: ")
    tenant.inspect("upload-progress")
    zone.inject(Fault.KILL, zone.leader()[0])
    held[0].abort()
    tenant.sees("The image is ready", "#notices")
    tenant.has_state("Ready")
    expect(tenant.page.locator("#notices")).to_be_empty()
    assert has_arrived(cloud)


def test_an_upload_is_continued_on_another_server(cloud, zone, tenant, visit, disk):
    leader, held = zone.leader()[0], []
    endpoint = cloud.info("zone", 0).findtext(f".//SERVER[NAME='{leader}']/ENDPOINT")
    first = visit(endpoint.replace("/RPC2", "/console/"), "carol:a-secret")
    first.go("images", "Upload image")
    behind_a_proxy(first, held.append)
    upload(first, disk)
    first.sees("MB of 3 MB", ".upload")
    zone.inject(Fault.KILL, leader)
    tenant.page.get_by_role("link", name="disk").click()
    (other := disk.with_name("other.img")).write_bytes(DISK[1:])
    choose(tenant, "Continue upload", other)
    tenant.sees("This is another file", "#notices")
    choose(tenant, "Continue upload", disk)
    tenant.has_state("Ready")
    assert has_arrived(cloud)


def test_a_cancelled_upload_leaves_nothing(cloud, tenant, disk):
    behind_a_proxy(tenant, lambda _route: None)
    upload(tenant, disk)
    tenant.sees("MB of 3 MB", ".upload")
    tenant.button("Cancel the upload of disk.img").press("Enter")
    tenant.sees("The image is deleted", "#notices")
    settle(lambda: cloud.pool("image") or stored(cloud))


def test_a_quota_refuses_a_large_file_at_once_and_a_large_disk_afterwards(cloud, tenant, disk):
    disk.write_bytes(DISK * 4)
    choose(tenant, "Upload image", disk)
    dialog = tenant.page.get_by_role("dialog")
    tenant.answer("Datastore", NAME, dialog)
    expect(dialog.locator(".field", has_text="Datastore")).to_contain_text("which is 10 MB")
    tenant.inspect("upload-refused")
    tenant.page.keyboard.press("Escape")
    assert cloud.pool("image") == []

    subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", disk, "1G"], check=True)
    upload(tenant, disk)
    tenant.has_state("Error")
    tenant.sees("lets you delete the image", "#notices .bad")
    tenant.sees("quota for space in datastore")
    tenant.confirm("Delete")
    settle(lambda: cloud.pool("image") or stored(cloud))
