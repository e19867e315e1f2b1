"""Opens a release's frozen data with today's code, and checks what its zone does."""

import re
import time

import pytest
from lxml import etree

from oned.model.tables.levels import LATEST
from tools.releases.frozen import answers, zones
from tools.releases.xml_elements import SESSION

MEASURED = (
    r"/(MONITORING\b|LAST_POLL:|(TOTAL|FREE|USED)_MB:|(FREE|USED)_DISK:)",
    # What the stand-in reports in place of node1, which is host 2.
    r"(\[2, True\] /HOST|/HOST\[2\])/HOST_SHARE/(TOTAL_|MAX_|NUMA_NODES/|DATASTORES/MAX_DISK)",
)
"""These follow the hosts' reports."""

GROWING = r"/(SHOWBACK|TOTAL)\b\S*/(\w+_COST|R?HOURS): '[\d.]+' is now '[\d.]+'$"
"""The current month's bills go on. test_frozen_objects.py checks their amounts."""

CHANGED = {
    "0.1": [
        # Secrets are stored encrypted, and are shown so unless the call asks to decrypt them.
        r"^(?!.* True\] ).*: 'secret-of-[-\w]+' is now '[\w+/]+=*'",
        # A tenant no longer reads the password's hash.
        r"^(?!oneadmin)\S+ user.info .*/PASSWORD: '\w+' is now ''",
        # A token for one group has only that group's rights, and reads no other token.
        r"^alice:4f82e5 (documentpool.info|user.info .*/TOKEN:)",
    ],
    "0.3": [
        # A router's NIC with FLOATING_ONLY takes no lease, and no longer counts in the quotas.
        r"/LEASES_USED: '26' is now '25'",
    ],
    "0.5": [
        # A session with a token cannot read its user's other tokens.
        r"^alice:\w{6} user.info .*/LOGIN_TOKEN\S*/TOKEN: '(\w{7})\w+' is now '\1\*+'",
    ],
    "0.7": [
        # ``assert_safe_defaults`` checks what takes the place of each of these.
        # Backup settings that nobody has chosen, or that a job has copied into its VM, are removed.
        r"/VM\S*/BACKUPS/BACKUP_CONFIG/(BACKUP_VOLATILE: 'NO' is now 'YES'|KEEP_LAST: .* None)$",
        r"/BACKUPJOB\S*/TEMPLATE/(BACKUP_VOLATILE: 'NO'|FS_FREEZE: 'NONE') is now None",
        # A named group lists the VMs for which no host enforces it as outdated.
        r"(secgroup.info \[|/SECURITY_GROUP\[)[1-9].*/(UPDATED|OUTDATED)_VMS\b.* is now None",
        # A VM on an unfiltered network is no longer listed as having its group's rules.
        r"secgroup(pool)?.info \[(-2|100), .*(\[100\]|SECURITY_GROUP)/(UPDATED|OUTDATED)_VMS",
    ],
}
"""The intended differences from the answers of a release and all earlier ones."""


def each_release(file):
    """Parametrize a test with the releases that have a file."""
    return pytest.mark.parametrize("release", zones.releases(file))


def clock(release, tmp_path):
    """Return the variables for processes that live in a release's time."""
    (folder := tmp_path / "clock").mkdir()
    frozen_at = zones.recorded(release)["time"]
    return zones.clock_at(frozen_at, folder) or pytest.skip("needs a C compiler")


def unpack(release, name, tmp_path):
    return zones.unpack(zones.FROZEN / release / f"{name}.tar.xz", tmp_path / name)


def unpack_zone(release, tmp_path):
    directory = unpack(release, "zone", tmp_path)
    if not (key := directory / "one_key").exists():  # The upgrade from 0.1 adds it.
        key.touch(0o600)
        key.write_text("k" * 64)
    return directory


def zone_of(release, tmp_path):
    """Return a release's three servers, stopped, with a stand-in for their real host."""
    variables = clock(release, tmp_path)
    if release in zones.releases("host.tar.xz"):
        variables["FROZEN_STAND_IN"] = str(unpack(release, "host", tmp_path))
    return zones.Zone(unpack_zone(release, tmp_path), variables=variables)


def eventually(problems):
    """Wait until a function lists no problems."""
    deadline = time.monotonic() + zones.SECONDS / 2
    while found := problems():
        assert time.monotonic() < deadline, "\n".join(map(str, found[:60]))
        time.sleep(0.3)


def wait_until_converted(client, zone_id=0):
    def open_work():
        level = client.ask(SESSION, "zone.level", [])
        migrations = client.ask(SESSION, "zone.migrations", [zone_id]) or "<NAME> unknown"
        return [] if level == f"{LATEST:d}" and "<NAME>" not in migrations else [level, migrations]

    eventually(open_work)


def assert_answers(client, release, recorded, *excused):
    """Assert that today's answers are the recorded ones, apart from what is intended."""
    names = zones.releases("zone.tar.xz")
    intended = [each for name in names[names.index(release) :] for each in CHANGED.get(name, ())]
    lines = [
        f"{session[:12]} {method} {arguments} {loss}"
        for session, method, arguments, xml in recorded
        for loss in answers.losses(xml, client.ask(session, method, arguments))
    ]
    allowed = (*MEASURED, GROWING, *intended, *excused)
    lines = [line for line in lines if not any(re.search(each, line) for each in allowed)]
    of_each_kind = {re.sub(r"\d+|'.*", "", line.partition(" /")[2]): line for line in lines}
    if lines:
        pytest.fail("\n".join((f"{len(lines)} differences, such as", *of_each_kind.values())))
    if names.index(release) <= names.index("0.7"):  # Later zones began at level 9.
        assert_safe_defaults(client, recorded)


def assert_receipts(zone, release):
    """Assert that each call with an idempotency key gets its recorded answer again."""
    for key, method, arguments, answer in zones.recorded(release).get("receipts", ()):
        with zone.client(answers.Client, key=key) as client:
            assert client.call(method, *arguments) == answer


def assert_safe_defaults(client, recorded):
    """Assert what level 9 has made of the recorded networks, groups, VMs and backup jobs."""

    def pairs(noun):
        """Return each object as it was and as it is, by its ID."""
        return {
            str(arguments[0]): (etree.fromstring(xml), etree.fromstring(present))
            for session, method, arguments, xml in recorded
            if (session, method) == (SESSION, f"{noun}.info") and xml
            if (present := client.ask(session, method, arguments))
        }

    vms = {oid: both for oid, both in pairs("vm").items() if both[1].findtext("STATE") != "6"}
    nics = [nic for old, _ in vms.values() for nic in old.iterfind("TEMPLATE/NIC")]
    for oid, (_, network) in pairs("vn").items():
        kept = network.findtext("TEMPLATE/FORMER_DEFAULTS", "").split(",")
        own = [nic for nic in nics if nic.findtext("NETWORK_ID") == oid]
        is_plain = network.findtext("VN_MAD") in {"bridge", "dummy"}
        assert ("SPOOFING" in kept, "UNFILTERED" in kept) == (bool(own), bool(own) and is_plain)
        assert bool(network.findtext("TEMPLATE/BRIDGE_FILTERING")) == (is_plain and not own)
        if any(nic.findtext("SECURITY_GROUPS", "").startswith("0,") for nic in own):
            assert "DEFAULT_JOINS" in kept

    for oid, (old, group) in pairs("secgroup").items():
        members = set(group.xpath("*[contains(name(), '_VMS')]/ID/text()"))
        assert members >= set(old.xpath("*[contains(name(), '_VMS')]/ID/text()"))
        if oid == "0":
            assert group.findtext("TEMPLATE/FORMER_DEFAULTS") == ("OPEN" if members else None)
            continue
        has_it = f"TEMPLATE/NIC[contains(concat(',', SECURITY_GROUPS, ','), ',{oid},')]/VN_MAD"
        for vm in members:
            found = vms[vm][1]
            if found.findtext("STATE") == "3" and {*found.xpath(f"{has_it}/text()")} == {"bridge"}:
                assert vm in group.xpath("OUTDATED_VMS/ID/text()")

    jobs = pairs("backupjob")
    for _, job in jobs.values():
        assert not job.xpath("TEMPLATE[BACKUP_VOLATILE = 'NO' or FS_FREEZE = 'NONE']")
    for old, vm in vms.values():
        assert vm.findtext("BACKUPS/BACKUP_CONFIG/BACKUP_VOLATILE") != "NO"
        kept = old.findtext("BACKUPS/BACKUP_CONFIG/KEEP_LAST")
        job = jobs.get(old.findtext("BACKUPS/BACKUP_CONFIG/BACKUP_JOB_ID"))
        is_copied = job and job[1].findtext("TEMPLATE/KEEP_LAST") == kept
        assert vm.findtext("BACKUPS/BACKUP_CONFIG/KEEP_LAST") == (None if is_copied else kept)


def unfinished(client, release):
    """List the objects that are not yet as the release itself left them after their orders."""
    found = client.outcomes()
    return [
        (name, wanted, found.get(name))
        for name, wanted in zones.recorded(release)["outcomes"].items()
        if found.get(name) != wanted
    ]


def assert_sound(zone):
    """Assert that fsck finds nothing, and that no server has logged a bug."""
    leader = zone.leader()
    assert "Total errors found: 0" in zone.run("onedb", "fsck", "-c", zone.conf(leader), at=leader)
    for log in zone.directory.glob("*/oned.log"):
        assert "Traceback" not in log.read_text()
