"""From libvirt's counters to the monitoring methods, and the file that keeps the samples."""

import asyncio
import random
import sqlite3
from contextlib import closing

import msgspec
import pytest

from oned.agent.linux import meter
from oned.base.errors import StorageError
from oned.config import parse_config
from oned.model.calls.template_argument import TemplateArgument
from oned.model.samples import HOST, HostSample
from oned.resources.hosts.model import Host
from oned.resources.usage import sampling
from oned.storage.sample_file import SampleFile, position_before
from tests.oned.resources.support.accounting import accounted, after, listed
from tests.oned.resources.support.decisions import ALICE
from tests.oned.resources.support.life_cycle import REPORT, Cloud

DOMSTATS = """Domain: 'one-0'
  cpu.time={}000000000
  balloon.rss=4096
  net.0.rx.bytes=10
  net.0.tx.bytes=1
  net.1.rx.bytes=20
  block.0.path=/var/lib/one/datastores/0/0/disk.3
  block.0.rd.bytes=512
  block.0.physical=2097152
Domain: 'one-1'
  cpu.time=1
"""


@pytest.fixture
def file(tmp_path):
    with closing(SampleFile(tmp_path / "samples", bytes_max=200_000)) as file:
        file.open("zone")
        yield file


@pytest.fixture
def cloud(known, file):
    known.observed.samples.saved, known.observed.samples.last_saved = file.series, file.newest
    known.observed.samples.saved_ids = file.ids
    cloud = Cloud(known)
    cloud.start()
    return cloud


def report(cloud, cpu_seconds, *, is_home=True):
    known, domains = cloud.known, meter.parse(DOMSTATS.format(cpu_seconds))
    known.now += 100
    usage = {"received": 7, "sent": 8, "clock_ms": known.now * 1000, "age_seconds": 0}
    host = Host.load(known, cloud.vm().record.hid ^ (not is_home))
    taken = known.decide(sampling.take, host, {**REPORT, "usage": {**usage, "domains": domains}})
    known.observed.samples.publish(taken)
    return taken


def save(file, times, hosts=1, keep_from=0):
    samples = [HostSample(oid, time, *[0] * 6) for time in times for oid in range(hosts)]
    file.save(samples, keep=range(keep_from, 20_000), complete_until=5)


def times(file):
    return [each.time for run in file.series(HOST, 0, 0) for each in run]


def test_a_busy_domain_has_no_sample():
    assert list(meter.parse(DOMSTATS.format(1))) == ["one-0"]


async def test_a_slow_libvirt_delays_samples_but_no_report(monkeypatch):
    answers = asyncio.Queue()
    monkeypatch.setattr(meter, "_WAIT_SECONDS", 0)
    host = meter.Meter(lambda *_: answers.get())
    assert not (await host.read())["domains"]
    for seconds in (1, 2):
        answers.put_nowait(DOMSTATS.format(seconds))
        await asyncio.sleep(0)
        assert (await host.read())["domains"]["one-0"]["cpu_ms"] == 1000 * seconds


def test_methods_show_saved_and_current_samples(cloud, file):
    file.save(report(cloud, 10) + report(cloud, 60), keep=range(2**31), complete_until=0)
    report(cloud, 210)
    assert listed(cloud, "CPU", "vm.monitoring", 0, caller=ALICE) == ["0.0", "50.0", "150.0"]
    assert listed(cloud, "CPU", "vmpool.monitoring", -2, 150) == ["50.0", "150.0"]
    paths = "MEMORY NETRX NETTX DISKRDBYTES DISK_SIZE/ID DISK_SIZE/SIZE"
    assert listed(cloud, paths, "vmpool.monitoring", -2, 0) == ["4096 30 1 512 3 2"]
    assert listed(cloud, "*/FREE_CPU */NETRX", "hostpool.monitoring", -1) == ["200 7"] * 3
    host = cloud.vm().record.hid
    assert listed(cloud, "ID */FREE_CPU", "host.monitoring", host) == [f"{host} 200"] * 3
    assert cloud.xml("vm.info", 0, False).findtext("MONITORING/CPU") == "150.0"
    cloud.admin("vm.chown", 0, 0, 0)
    assert listed(cloud, "ID", "vmpool.monitoring", -2, -1, caller=ALICE) == []
    cloud.known.config = parse_config("VM_MONITORING_EXPIRATION_TIME=50")
    assert listed(cloud, "CPU", "vm.monitoring", 0) == ["150.0"]


def test_a_users_samples_are_found_without_listing_those_of_others(cloud, file):
    file.save(report(cloud, 10), keep=range(2**31), complete_until=0)
    samples = cloud.known.observed.samples
    samples.expire(cloud.known.now + 1)
    looked_up = []
    samples.last_saved = lambda *key: looked_up.append(key[1]) or file.newest(*key)
    samples.saved_ids = None
    for _ in range(3):
        cloud.admin("vm.allocate", TemplateArgument.parse("CPU=1 MEMORY=1"), True)
    after(cloud, 0, "action", "terminate-hard", 0)
    assert listed(cloud, "ID", "vmpool.monitoring", ALICE.uid, -1) == ["0"]
    assert listed(cloud, "ID", "vmpool.monitoring", -2, -1, caller=ALICE) == ["0"]
    assert looked_up == [0, 0]


def test_a_series_has_the_rates_that_sunstone_draws(cloud, file):
    _, first = report(cloud, 10)
    samples = [first]
    for changes in (
        {"received": 1030, "reads": 25},
        {"received": 0, "reads": 125},  # The NIC was replaced.
        {"received": 900, "reads": 900, "host_id": first.host_id + 1},
    ):
        last = samples[-1]
        later = {"time": last.time + 100, "clock_ms": last.clock_ms + 100_000}
        samples.append(msgspec.structs.replace(last, **later, **changes))
    file.save(samples, keep=range(2**31), complete_until=0)
    rates = listed(cloud, "NETRX_BW DISKRDIOPS_BW", "vm.monitoring", 0)
    assert rates == ["- -", "10.00 0.25", "- 1.00", "- -"]
    others = "NETTX_BW DISKRDBYTES_BW DISKWRBYTES_BW DISKWRIOPS_BW"
    assert listed(cloud, others, "vm.monitoring", 0)[1] == "0.00 0.00 0.00 0.00"


def test_the_newest_sample_is_listed_until_it_expires(cloud, file):
    """OneFlow's autoscaler ends for good if the list is empty."""
    earlier, later = report(cloud, 10), report(cloud, 60)
    for samples in (later, earlier):  # Missed samples are copied from a peer afterwards.
        file.save(samples, keep=range(2**31), complete_until=0)
    cloud.known.now += 3600
    cloud.known.observed.samples.expire(cloud.known.now)
    assert listed(cloud, "CPU", "vmpool.monitoring", -2, 0) == ["50.0"]
    assert listed(cloud, "TIMESTAMP", "hostpool.monitoring", 0) == [str(later[0].time)]
    cloud.known.config = parse_config("VM_MONITORING_EXPIRATION_TIME=3000")
    assert listed(cloud, "CPU", "vmpool.monitoring", -2, 0) == []
    file.save([], keep=range(cloud.known.now, 2**31), complete_until=0)
    assert listed(cloud, "ID", "hostpool.monitoring", 0) == []


def test_only_its_home_reports_on_a_vm(cloud):
    cloud.admin("vm.migrate", 0, 1 - cloud.vm().record.hid, True, False, -1, 0)
    assert [each.KIND for each in report(cloud, 1, is_home=False)] == [HOST]


def test_counters_that_restart_give_no_negative_load(cloud):
    assert [report(cloud, seconds)[1].load for seconds in (50, 60, 1, 3)] == [0, 1000, 1000, 200]


def test_a_stopped_guest_has_no_load_and_keeps_its_traffic(cloud):
    report(cloud, 1)
    after(cloud, 0, "action", "poweroff", 0)
    assert not len(cloud.xml("vm.info", 0, False).find("MONITORING"))
    cloud.known.observed.samples.expire(cloud.known.now + 1)
    after(cloud, 1, "action", "resume", 0)
    assert accounted(cloud, "VM/MONITORING/NETRX") == ["30", "-"]


def test_the_oldest_samples_make_room(file, tmp_path):
    for time in range(120, 12_001, 120):
        save(file, [time], hosts=300)
    assert times(file)[-5:] == [11_520, 11_640, 11_760, 11_880, 12_000]
    file.close()
    assert (tmp_path / "samples").stat().st_size <= 200_000
    save(file, [12_000, 99_000], keep_from=11_880)
    assert times(file) == [11_880, 12_000]


def test_a_restored_zone_starts_without_samples(file):
    save(file, [1])
    assert (file.open("zone"), times(file)) == (5, [1])
    assert (file.open("zone.restored"), times(file)) == (0, [])


def test_a_damaged_file_is_replaced(file, tmp_path):
    (tmp_path / "samples").write_bytes(b"garbage" * 1000)
    assert times(file) == []
    with pytest.raises(StorageError, match="not a database"):
        save(file, [1])
    save(file, [2])
    assert times(file) == [2]


def test_many_samples_are_saved_in_the_order_of_their_key_by_few_statements(tmp_path, monkeypatch):
    statements, connect = [], sqlite3.connect

    def traced(*arguments, **options):
        (connection := connect(*arguments, **options)).set_trace_callback(statements.append)
        return connection

    monkeypatch.setattr(sqlite3, "connect", traced)
    samples = [HostSample(oid, time, *[0] * 6) for oid in range(1000) for time in (10, 40)]
    with closing(SampleFile(tmp_path / "samples")) as file:
        file.save(random.Random(1).sample(samples, 2000), keep=range(100), complete_until=5)
        added = [each for each in statements if "INTO samples" in each]
        assert len(statements) < 60
        assert "VALUES (0, 0, 0, 10," in added[0]
        assert "(0, 0, 999, 40," in added[-1]
        assert file.page(position_before(0), 5000) == samples
        assert [file.newest(HOST, oid, 0) for oid in range(1000)] == samples[1::2]
