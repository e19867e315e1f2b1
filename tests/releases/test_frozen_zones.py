"""Each release's frozen zone gives its recorded answers, and finishes its open orders."""

import shutil
import sqlite3
from contextlib import closing

import pytest
from lxml import etree

from oned.storage.tables import REPLICATED
from tests.releases import thawed
from tests.releases.thawed import each_release, eventually
from tools.releases.frozen import answers, zones
from tools.releases.frozen.answers import Client
from tools.releases.xml_elements import SESSION

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

FIRST = "server-0"
RETRY = 2
DEFAULT_IS_RESTRICTED = r"secgroup(.info \[0,|pool.info .*GROUP\[0\]).*/RULE#1/PROTOCOL: .* 'TCP'"
"""The upgrade does that to the security group ``default`` if no VM has it."""
SOURCES = [
    *((release, "plain.bck") for release in zones.releases("plain.bck")),
    *((release, "sealed.bck") for release in zones.releases("sealed.bck")),
    *((release, "archive") for release in zones.releases("zone.tar.xz")[2:]),
]


def rows(database):
    with closing(sqlite3.connect(database)) as connection:
        return {name: sorted(connection.execute(f"SELECT * FROM {name}")) for name in REPLICATED}


def changed_by_a_restore(release):
    """Yield the patterns of what a restore changes on purpose."""
    yield r"/SERVER_POOL\b"  # The zone has one server.
    recorded = zones.recorded(release)
    # The stand-in for the real host reports no VM, so their accounting records end.
    for name, oid in (ids := recorded["ids"]).items():
        if name.startswith("real_"):
            yield rf"vmpool.accounting .*/HISTORY\[{oid}\](#\d+)?/\w?ETIME: '0'"
    # A backup under way is given up, with its image. Its job begins it again.
    if ids.get("backups"):
        vms = f"({ids['backup']}|{ids['saved']})"
        yield rf"(vm.info \[|/VM\[|/HISTORY\[){vms}\b"
        yield rf"(datastore.info \[|/DATASTORE\[){ids['backups']}\b.*/IMAGES"
        yield rf"/DATASTORE_QUOTA/DATASTORE\[{ids['backups']}\]/(SIZE|IMAGES)_USED"
        pool = next(xml for _, method, _, xml in recorded["answers"] if method == "imagepool.info")
        for image in etree.fromstring(pool).xpath("IMAGE[TYPE=6 and STATE=4]/ID/text()"):
            yield rf"(image.info \[|/IMAGE\[){image}\b"


def wait_until_jobs_go_on(client, recorded):
    """Wait until each job has begun its backup again, which follows the comparison of the hosts."""
    jobs = [answer for answer in recorded if answer[1] == "backupjob.info"]
    eventually(
        lambda: [
            loss
            for *call, xml in jobs
            for loss in answers.losses(xml, client.ask(*call))
            if "/BACKING_UP_VMS" in loss
        ]
    )


def finish_held_orders(client, release):
    """Retry the operations that a restored zone holds back, since no record vouches for them.

    No command in a guest is repeated, and the stand-in for the real host reports no VM.
    """
    ids, retried = zones.recorded(release)["ids"], set()
    lost = {f"vm {oid}" for name, oid in ids.items() if name.startswith(("exec", "real_"))}

    def unfinished():
        found = [it for it in thawed.unfinished(client, release) if it[0] not in lost]
        for noun, oid in {tuple(name.split()) for name, *_ in found} - retried:
            if noun == "vm" and client.ask(SESSION, "vm.recover", [int(oid), RETRY]):
                retried.add((noun, oid))
        return found

    eventually(unfinished)


@each_release("zone.tar.xz")
def test_in_place(release, tmp_path):
    zone = thawed.zone_of(release, tmp_path)
    with zone.running(), zone.client(Client) as client:
        thawed.wait_until_converted(client)
        thawed.assert_answers(client, release, zones.recorded(release)["answers"])
        thawed.assert_receipts(zone, release)
        zone.hold.unlink()
        eventually(lambda: thawed.unfinished(client, release))
        thawed.assert_sound(zone)
        eventually(lambda: [*{zone.status(name).get("applied") for name in zone.servers}][1:])
        eventually(lambda: [*{str(rows(zone.database(name))) for name in zone.servers}][1:])


@pytest.mark.parametrize(("release", "source"), SOURCES)
def test_after_a_restore(release, source, tmp_path):
    zone = thawed.zone_of(release, tmp_path)
    for name in zone.servers:
        shutil.rmtree(zone.database(name).parent)
    zone.database(FIRST).parent.mkdir()
    if (archive := zone.directory / "archive").exists():
        archive.rename(tmp_path / "archive")
        archive.mkdir()
    if source == "sealed.bck":
        (zone.directory / "one_key").unlink()
    words = {
        "plain.bck": [zones.FROZEN / release / source],
        "sealed.bck": [zones.FROZEN / release / source, "--recovery-key", "recovery.key"],
        "archive": [tmp_path / "archive", "--latest"],
    }[source]
    if source != "archive" and archive.exists():
        words.append("--without-archive")
    zone.run("onedb", "restore", *words, "--first-server", "-c", zone.conf(FIRST))
    with zone.running(FIRST), zone.client(Client) as client:
        thawed.wait_until_converted(client)
        recorded = zones.recorded(release)["answers"]
        wait_until_jobs_go_on(client, recorded)
        thawed.assert_answers(client, release, recorded, *changed_by_a_restore(release))
        thawed.assert_receipts(zone, release)
        zone.hold.unlink()
        finish_held_orders(client, release)
        thawed.assert_sound(zone)


@each_release("federation.tar.xz")
def test_a_federation_still_replicates(release, tmp_path):
    directory, clock = (
        thawed.unpack(release, "federation", tmp_path),
        thawed.clock(release, tmp_path),
    )
    master, slave = (zones.Zone(directory / role, variables=clock) for role in ("master", "slave"))
    recorded = zones.recorded(release)["federation"]
    with master.running(), slave.running():
        with master.client(Client) as west, slave.client(Client) as east:
            thawed.wait_until_converted(west)
            thawed.wait_until_converted(east, 100)
            late = ("late:a-secret", "late:secret")  # Releases up to 0.7 took a shorter password.
            eventually(
                lambda: (
                    [] if any(east.ask(it, "user.info", [-1]) for it in late) else ["not copied"]
                )
            )
            # The last user is newer than these answers.
            for client, role in ((west, "master"), (east, "slave")):
                thawed.assert_answers(client, release, recorded[role], DEFAULT_IS_RESTRICTED)
            new = (SESSION, "user.allocate", ["new", "a-secret", "core"])
            eventually(lambda: [] if east.ask(*new) else ["not forwarded"])
            assert west.ask("new:a-secret", "user.info", [-1])
            assert east.ask("new:a-secret", "user.info", [-1])
        for zone in (master, slave):
            thawed.assert_sound(zone)
