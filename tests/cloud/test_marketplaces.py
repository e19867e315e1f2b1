"""Images go to a real web server and S3 server while leaders die, and guests boot from them."""

import gzip
import hashlib
import random
import signal
import subprocess
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import pytest

from lab import marketsite
from lab.cloudlab import gates
from lab.cloudlab.cloud import NAME, Cloud, id_of, settle
from lab.cloudlab.gates import Moment
from lab.cloudlab.servers import Fault, Servers
from lab.hostlab import guests
from oned.agent.protocol.bucket import signed_url
from oned.cli.client import Client
from oned.resources.markets import attributes
from oned.template import Template
from tests.cloud import markets
from tests.cloud.markets import ERROR, LOCKED, READY, typed, wait
from tests.s3 import server

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

# As a disk, this would be mistaken for a gzip file. It needs three parts in S3.
DATA = b"\x1f\x8b\x08" + random.Random(0).randbytes((12 << 20) - 3)


@pytest.fixture(scope="module")
def web(lab) -> str:
    """The template of a marketplace on the second host, which is not the storage host."""
    return markets.serve(lab.hosts[1], lab.hosts[1].address)


@pytest.fixture(scope="module")
def s3(lab, tmp_path_factory) -> Iterator[server.S3Server]:
    with server.running(tmp_path_factory.mktemp("s3"), address=lab.address(1)) as started:
        started.bucket("apps")
        yield started


@pytest.fixture(autouse=True)
def without_apps(cloud: Cloud) -> Iterator[None]:
    markets.allow_lan(cloud, cloud.find("datastore", NAME))
    yield
    if site := cloud.find("market", "site"):
        cloud.call("market.delete", site)
    for app in cloud.pool("marketapp"):
        cloud.call("marketapp.delete", id_of(app))
    settle(lambda: cloud.pool("marketapp"))


def bucket(s3: server.S3Server, secret: str = "") -> str:
    return (
        f"MARKET_MAD=s3 ENDPOINT={s3.endpoint} REGION={server.REGION} BUCKET=apps READ_LENGTH=5"
        f" ACCESS_KEY_ID={s3.access_key} SECRET_ACCESS_KEY={secret or s3.secret_key}"
    )


def data_image(cloud: Cloud) -> int:
    image = cloud.create_image("data", "TYPE=DATABLOCK SIZE=12")
    wait(cloud, "image", image)
    cloud.image_file(image).write_bytes(DATA)  # as a guest would
    return image


def objects(s3: server.S3Server) -> list[Path]:
    return list((s3.directory / "apps").glob("marketapp-*"))


def test_an_app_from_an_http_marketplace_boots(cloud: Cloud, web: str, tmp_path: Path) -> None:
    market, image = cloud.ensure("market", "web", web), cloud.import_image("os", guests.linux())
    vm = f"CPU=0.05 MEMORY={guests.LINUX_MEMORY_MB} CONTEXT=[NETWORK=YES] DISK=[IMAGE=os]"
    cloud.ensure("template", "linux", f"{vm} NIC=[NETWORK={NAME}, MODEL=virtio]")
    printed = typed(cloud.client, "onemarketapp vm-template import linux --market web --vmname app")
    disk = int(printed.split()[1])
    found = wait(cloud, "marketapp", disk)
    content = cloud.image_file(image).read_bytes()
    assert found.findtext("MD5") == hashlib.md5(content).hexdigest()
    typed(cloud.client, f"onemarketapp download {disk} {tmp_path}/file")
    assert (tmp_path / "file").read_bytes() == content
    cloud.call("image.delete", image)

    cloud.call("user.allocate", "carol", "a-secret", "core", [])
    carol = Client(cloud.client.endpoint, "carol:a-secret")
    typed(carol, f"onemarketapp export app mine -d {NAME}")
    guest = carol.call("one.template.instantiate", cloud.find("template", "mine"), "", False, "")
    settle(lambda: not cloud.address(guest))
    assert guests.wait_for_page(cloud.address(guest))["booted"]
    assert int(cloud.info("market", market).findtext("TOTAL_MB", "")) > 0


@pytest.mark.parametrize("moment", Moment)
def test_a_file_is_published_once_although_the_leader_dies(cloud, zone, web, moment) -> None:
    market, image = cloud.ensure("market", "web", web), data_image(cloud)
    folder = cloud.lab.hosts[1].path(markets.PUBLIC_DIR)
    with markets.leader_killed(cloud, zone, "marketplaceapp", "publish", moment) as created:
        created.append(app := cloud.ensure("marketapp", "a", f"ORIGIN_ID={image}", market))
    name = wait(cloud, "marketapp", app).findtext("SOURCE", "").rpartition("/")[2]
    assert [(it.name, it.read_bytes() == DATA) for it in folder.iterdir()] == [(name, True)]
    assert cloud.info("image", image).findtext("STATE") == READY

    with markets.leader_killed(cloud, zone, "marketplaceapp", "unpublish", moment) as created:
        created.append(cloud.call("marketapp.delete", app))
    settle(lambda: cloud.pool("marketapp"))
    assert not list(folder.iterdir())


def test_deleting_an_app_cancels_its_copy(cloud: Cloud, zone: Servers, web: str) -> None:
    market, image = cloud.ensure("market", "web", web), data_image(cloud)
    with gates.hold_all(cloud.lab):
        app = cloud.ensure("marketapp", "a", f"ORIGIN_ID={image}", market)
        subject = f"marketplaceapp-{app}"
        gate = gates.hold(cloud.lab, zone.leader()[1], subject, "publish", Moment.DURING)
    with gate:
        settle(lambda: not gate.is_reached())
        cloud.call("marketapp.delete", app)
        settle(lambda: not gates.journal_entry(cloud.lab, subject, "unpublish", 0))
    settle(lambda: cloud.pool("marketapp"))
    assert not list(cloud.lab.hosts[1].path(markets.PUBLIC_DIR).iterdir())
    assert cloud.info("image", image).findtext("STATE") == READY


def test_an_image_goes_to_s3_and_back_while_leaders_die(cloud, zone: Servers, s3, tmp_path) -> None:
    market, image = cloud.ensure("market", "bucket", bucket(s3)), data_image(cloud)
    leader, term = zone.leader()
    cloud.client = zone.client(avoiding=leader)
    with gates.hold_all(cloud.lab):
        app = cloud.ensure("marketapp", "a", f"ORIGIN_ID={image}", market)
        key = cloud.info("marketapp", app).findtext("SOURCE", "").removeprefix("s3://apps/")
        # What an agent leaves that is killed during its upload.
        place = attributes.bucket(Template.parse(bucket(s3)))
        url = signed_url(place, "POST", key, {"uploads": ""}, now=time.time())
        urllib.request.urlopen(url, b"").close()
        assert s3.unfinished("apps")
        s3.process.send_signal(signal.SIGSTOP)
    try:
        settle(lambda: not gates.journal_entry(cloud.lab, f"marketplaceapp-{app}", "publish", 0))
        zone.inject(Fault.KILL, leader)
        settle(lambda: gates.lowest_term(cloud.lab) == term)
        assert cloud.info("marketapp", app).findtext("STATE") == LOCKED
    finally:
        s3.process.send_signal(signal.SIGCONT)
    wait(cloud, "marketapp", app)
    assert [(it.name, it.read_bytes() == DATA) for it in objects(s3)] == [(key, True)]
    assert not s3.unfinished("apps")
    zone.heal()

    with markets.leader_killed(cloud, zone, "image", "import", Moment.DURING) as created:
        created.append(copy := cloud.create_image("copy", f"FROM_APP={app}"))
    wait(cloud, "image", copy)
    assert cloud.image_file(copy).read_bytes() == DATA
    settle(lambda: cloud.info("market", market).findtext("USED_MB") != "12")
    typed(cloud.client, f"onemarketapp download a {tmp_path}/file")
    assert (tmp_path / "file").read_bytes() == DATA

    with markets.leader_killed(cloud, zone, "marketplaceapp", "unpublish", Moment.AFTER) as created:
        created.append(cloud.call("marketapp.delete", app))
    settle(lambda: cloud.pool("marketapp"))
    assert not objects(s3)
    places = [it.parent for it in zone.state_directories()]  # databases and logs
    places += [host.path(gates.JOURNAL) for host in cloud.lab.hosts]
    search = ["grep", "-rlF", "-e", s3.access_key, "-e", s3.secret_key, *map(str, places)]
    assert not subprocess.run(search, capture_output=True, check=False).stdout


def test_wrong_places_are_explained(cloud: Cloud, web: str, s3: server.S3Server) -> None:
    image = data_image(cloud)
    for name, text, message in (
        ("keys", bucket(s3, "wrong"), "403 SignatureDoesNotMatch"),
        ("gone", bucket(s3).replace("=apps", "=gone"), "404 NoSuchBucket"),
        ("folder", web.replace(markets.PUBLIC_DIR, "/srv/none"), "PUBLIC_DIR does not exist"),
    ):
        market = cloud.ensure("market", name, text)
        app = cloud.ensure("marketapp", name, f"ORIGIN_ID={image}", market)
        assert message in wait(cloud, "marketapp", app, ERROR).findtext("TEMPLATE/ERROR", "")
        if text.startswith("MARKET_MAD=s3"):
            settle(lambda: message not in cloud.call("market.info", market))  # noqa: B023
    assert cloud.info("image", image).findtext("STATE") == READY


def test_apps_of_a_site_are_verified_and_stay_off_the_hosts_loopback(cloud: Cloud) -> None:
    storage, disk = cloud.lab.hosts[0], guests.tiny().read_bytes()
    markets.serve(storage, "127.0.0.1")
    storage.path(f"{markets.PUBLIC_DIR}/inner").write_bytes(disk)
    storage.path(f"{markets.PUBLIC_DIR}/inner").chmod(0o644)
    inner = marketsite.redirect(f"http://127.0.0.1:{markets.PORT}/inner")
    packed = gzip.compress(disk + bytes(4 << 20))
    cloud.call("user.allocate", "dave", "a-secret", "core", [])
    dave = Cloud(Client(cloud.client.endpoint, "dave:a-secret"), cloud.lab)
    with marketsite.running(cloud.lab.address(1)) as site:
        site.add(marketsite.appliance("packed", packed), packed)
        site.add(marketsite.appliance("changed", disk), disk[:-1] + b"x")
        site.add(marketsite.appliance("inner", disk), inner)
        cloud.ensure("market", "site", f"MARKET_MAD=one ENDPOINT={site.url}")
        settle(lambda: len(cloud.pool("marketapp")) < 3)
        images = {
            name: dave.create_image(name, f"FROM_APP={cloud.find('marketapp', name)}")
            for name in ("packed", "changed", "inner")
        }
        for name, message in (("changed", "MD5 checksum is"), ("inner", "a loopback address")):
            assert message in wait(cloud, "image", images[name], "5").findtext("TEMPLATE/ERROR", "")
        assert int(wait(cloud, "image", images["packed"]).findtext("SIZE", "")) > 4
        cloud.wait_for_boot(cloud.create_vm(images["packed"]))


def test_an_app_is_removed_when_three_lists_lack_it(cloud: Cloud, zone: Servers) -> None:
    def answer(handler) -> None:
        """The second and third lack it, the fourth has it again, and then it is gone for good."""
        seen.append(len(cloud.pool("marketapp")))
        site.appliances = entries if len(seen) in (1, 4) else entries[:1]
        site.answers.clear()
        site.answer(handler)
        site.answers["/appliance"] = answer

    zone.configure(lambda _name: "MONITORING_INTERVAL_MARKET = 1")
    entries, seen = [marketsite.appliance(name) for name in "ab"], list[int]()
    with marketsite.running() as site:
        site.answers["/appliance"] = answer
        cloud.ensure("market", "site", f"MARKET_MAD=one ENDPOINT={site.url}")
        settle(lambda: len(seen) < 8)
    assert seen[:8] == [0, 2, 2, 2, 2, 2, 2, 1]
