"""Former members and keywords do what they did."""

from contextlib import closing
from dataclasses import replace
from datetime import UTC, datetime
from importlib import import_module
from ipaddress import ip_address

import pytest
from lxml import etree

from oned.errors import HookError
from oned.leader_hooks import addresses, neighbours
from oned.model.calls.failures import Failure
from oned.model.tables.levels import Level
from oned.resources.datastores import Datastore
from oned.resources.images import Image, attributes
from oned.resources.networks import Network
from oned.telemetry.metrics import Metrics
from onezone_operator.models.observed import ObservedAuthority, ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile import plan, steps
from onezone_operator.reconcile.forecast import forecast
from onezone_operator.resources import configuration, services
from tests.oned.resources.support.decisions import ONEADMIN, new_call
from tests.oned.resources.support.inventory import Inventory

ZONE = OneZone.model_validate({"metadata": {"name": "one", "namespace": "a", "uid": "u"}})
LINKS = [
    {
        "ifname": "eth0",
        "link_type": "ether",
        "address": "02:00:00:00:00:01",
        "addr_info": [{"local": "10.0.0.5", "prefixlen": 16}],
    },
    {"ifname": "lo", "link_type": "loopback", "address": "00:00:00:00:00:00"},
]


@pytest.fixture
def zone():
    with closing(Inventory()) as made:
        yield made


@pytest.mark.parametrize("level", [Level.OPERATIONS, Level.FITNESS - 1, Level.FITNESS])
def test_a_listed_range_has_its_ends_and_its_count(level):
    with closing(Inventory(level=Level(level))) as zone:
        oid = zone.network(
            "NAME=six VN_MAD=bridge AR=[TYPE=ETHER, MAC=02:00:00:00:01:00, SIZE=3] AR=[TYPE=IP4_6,"
            " IP=10.1.0.254, MAC=02:00:00:00:02:00, SIZE=4, GLOBAL_PREFIX=2001:db8::]"
        )
        zone.vm(
            f"NIC=[NETWORK_ID={oid}, IP=10.1.0.255] NIC=[NETWORK_ID={oid}, IP=10.1.1.0]", ONEADMIN
        )
        listing = zone(ONEADMIN, "one.vnpool.info", -2, oid, oid)
        listed = etree.fromstring(listing.show(zone.rows(*listing.chosen.objects())))
    tags = ("USED_LEASES", "MAC_END", "IP_END", "IP6_GLOBAL", "IP6_GLOBAL_END")
    assert [[each.findtext(tag) for tag in tags] for each in listed.iter("AR")] == [
        ["0", "02:00:00:00:01:02", None, None, None],
        ["2", "02:00:00:00:02:03", "10.1.1.1", "2001:db8::ff:fe00:200", "2001:db8::ff:fe00:203"],
    ]


def test_images_and_datastores_say_where_they_are(zone):
    image, datastore = Image.load(zone, 0), Datastore.load(zone, 1)
    assert (image.is_pooled, replace(image, disk_type=3).is_pooled) == (False, True)
    found = {}
    for tm_mad in ("ssh", "shared", "ceph"):
        each = replace(datastore, tm_mad=tm_mad)
        backend = each.backend
        found[tm_mad] = [each.is_mounted, backend.is_shared, backend.has_pool, backend.is_central]
    assert found == {
        "ssh": [False, False, False, False],
        "shared": [True, True, False, True],
        "ceph": [False, False, True, True],
    }


def test_rules_and_ranges_are_read_as_before(zone):
    assert zone.rules.to_xml() == zone(ONEADMIN, "one.acl.info")
    network = Network.load(zone, 0)
    assert (network.range(range_id=0).id, network.range(9)) == (0, None)
    overlaps = import_module("oned.resources.networks.overlaps")
    before = overlaps.extents(network=network)
    assert list(before.values()) == [network.ranges[0].size]
    overlaps.check(new_call(zone, ONEADMIN), network, before=before)


def test_only_a_new_disk_that_stays_writable_is_refused():
    disk = {"READONLY": "true", "DEV_PREFIX": "hd"}
    attributes.check_read_only(new=[disk], old=[disk])
    with pytest.raises(Failure, match="DEV_PREFIX=vd"):
        attributes.check_read_only([disk], [])


@pytest.mark.parametrize(
    "attribute", ["<A/>", "<A><![CDATA[</A><B>]]></A>", "<A><A><![CDATA[a]]></A><B/></A>"]
)
def test_an_attribute_is_skipped_whatever_it_holds(attribute):
    skip = import_module("oned.model.pools.xml").skip_attribute
    assert skip(f"<T>{attribute}<A/></T>", 3) == ("A", 3 + len(attribute))


def test_a_short_response_has_the_answer():
    response = import_module("oned.api.short_response").ShortResponse(b"<a/>")
    assert (response.status, response.content_type, response.body) == (200, "text/xml", b"<a/>")


def test_a_renamed_keyword_reaches_its_parameter():
    attempt = import_module("oned.agent.execution.attempt").Attempt
    rest = dict.fromkeys(("system", "mounts", "journal", "order", "entry", "lock"))
    made = attempt(fence="token", progress=None, began=0, **rest)
    assert (made.leader, made.fence) == ("token", "token")
    with pytest.raises(TypeError, match="leader"):
        attempt(fence="token", leader="other", progress=None, **rest)


def test_a_listener_is_told_of_work():
    told = []
    listener = import_module("oned.net.listener").Listener
    recording = type("Recording", (listener,), {"set_busy": lambda _, *a, **k: told.append((a, k))})
    object.__new__(recording).is_at_work("protocol", at_work=True)
    assert told == [(("protocol",), {"is_busy": True})]


def test_metrics_count_what_they_are_told():
    metrics = Metrics(process=False)
    for _ in range(2):
        metrics.call("one.vm.info", "success", 0.1)
    metrics.backup("success", 1, 77)
    metrics.batch(3, 0.1)
    metrics.sync(0.1)
    metrics.commit(0.1)
    metrics.election("won", 0.5)
    metrics.snapshot("sent", "success")
    metrics.hook("leader", "success")
    text = metrics.exposition()[0].decode()
    for line in (
        'oned_calls_total{method="one.vm.info",outcome="success"} 2.0',
        *("oned_backup_last_size_bytes 77.0", "oned_write_batch_entries_sum 3.0"),
        *("oned_fsync_seconds_count 1.0", "oned_commit_seconds_count 1.0"),
        *("oned_election_seconds_sum 0.5", 'oned_snapshots_total{direction="sent"'),
        'oned_hook_runs_total{outcome="success",role="leader"} 1.0',
    ):
        assert line in text


def test_the_floating_address_is_planned_from_the_output_of_ip():
    def planned(*arguments):
        return addresses.plan_addresses(addresses.parse_arguments(arguments), LINKS)

    assert planned("leader", "eth0", "10.0.0.5/16") == []
    assert planned("leader", "eth0", "fd00::5/64") == [
        ("address", "add", "fd00::5/64", "dev", "eth0", "nodad")
    ]
    assert planned("follower", "eth0", "10.0.0.5/24") == [
        ("address", "del", "10.0.0.5/16", "dev", "eth0")
    ]
    with pytest.raises(HookError, match="eth9 does not exist"):
        planned("leader", "eth9", "10.0.0.5/16")
    mac = addresses.hardware_address("eth0", LINKS)
    assert (mac, addresses.hardware_address("lo", links=LINKS)) == ("02:00:00:00:00:01", None)
    frames = neighbours.frames(mac, ip_address("10.0.0.5"))
    assert [each[6:14].hex() for each in frames] == ["0200000000010806"] * 2


def test_the_operators_builders_take_their_former_keywords():
    assert services.build_leader_slice(ZONE)["addressType"] == "IPv4"
    assert services.build_leader_slice(zone=ZONE, address_type="IPv6")["addressType"] == "IPv6"
    built = configuration.build_config_map(ZONE, bootstrap="", founding="{}")
    assert built == configuration.build_config_map(ZONE, bootstrap="", forced_bootstrap="{}")
    assert "{}" in built["data"].values()


def test_the_plan_builds_for_the_given_address_type():
    observed = ObservedZone(authority=ObservedAuthority("uuid", False, "1"))
    zone, now = (
        ZONE.completed(image="oned", operator_namespace=None),
        datetime(2026, 1, 1, tzinfo=UTC),
    )
    six = zone.model_copy(update={"address_type": "IPv6"})
    given = forecast(zone, observed, now, address_type="IPv6")
    assert given == forecast(six, observed, now) != forecast(zone, observed, now)
    assert plan(zone, observed, now, address_type="IPv6") == given[0]


def test_a_step_is_described_by_functions():
    wait, change = steps.Wait("Quorum", "Waiting"), steps.RecordBootstrap("uuid")
    assert [(steps.awaited(it), steps.is_change(it)) for it in (wait, change)] == [
        ("Quorum", False),
        (None, True),
    ]
    assert steps.describe(wait) == "Waiting"
    notices = import_module("onezone_operator.reconcile.notices")
    assert notices.notice_of_step(change).reason == "ZoneBootstrapped"
