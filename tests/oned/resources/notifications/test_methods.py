"""The methods for receivers, and what the leader records for them."""

import pytest
from lxml import etree

from oned.model.audit import describing
from oned.model.calls.failures import Failure
from oned.resources.hooks import public
from oned.resources.notifications import incidents, ledgers, methods, receivers, recording
from oned.resources.notifications.ledgers import Delivery, Entry, News
from oned.resources.vms.ha import autostart
from tests.oned.resources.support import fencing_zone
from tests.oned.resources.support.decisions import ALICE, METHODS, ONEADMIN, Known
from tests.oned.resources.support.inventory import Inventory

URL = "https://example.org/hook/s3cr3t"
NEWS = News(begun=(Entry(name="backup", text="It has failed"),))


@pytest.fixture
def zone():
    zone = Inventory()
    zone.answers[methods.TEST_QUERY] = {"outcome": "done"}
    return zone


def add(zone, name="chat", url=URL, *more):
    zone(ONEADMIN, "one.zone.setreceiver", 0, name, url, *more)
    return receivers.ROWS.get(zone, name)


def rows(zone):
    return str(zone.rows("SELECT * FROM system_attributes WHERE name LIKE 'NOTIFY%'"))


def test_a_receiver_is_tested_stored_encrypted_listed_and_removed(zone):
    add(zone)
    zone(ONEADMIN, "one.zone.testreceiver", 0, "chat")
    assert [query["url"] for _, query in zone.asked] == [URL, URL]
    listing = zone(ONEADMIN, "one.zone.receivers", 0)
    assert etree.fromstring(listing).findtext("RECEIVER/SCHEME") == "https"
    logged = METHODS.get("one.zone.setreceiver").loggable([0, "chat", URL], 99)
    assert "example.org" not in f"{listing}{rows(zone)}{logged}"
    zone(ONEADMIN, "one.zone.delreceiver", 0, "chat")
    assert rows(zone) == "[]"
    with pytest.raises(Failure, match="No receiver is called chat"):
        zone(ONEADMIN, "one.zone.delreceiver", 0, "chat")


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        (("Chat", URL), "lower-case"),
        ((URL, "chat"), "lower-case"),
        (("chat", ""), "Give one URL"),
        (("chat", "s3cr3t@example.org"), "Give one URL"),
        (("chat", f"{URL} {URL}"), "Give one URL"),
        (("chat", f"{URL}]]>"), "Give one URL"),
        (("chat", "mailto://s3cr3t", True), "begins with http"),
        (("chat", URL), "the test failed: it refused the connection"),
    ],
)
def test_bad_input_changes_nothing_and_is_not_quoted(zone, arguments, expected):
    zone.answers[methods.TEST_QUERY] = {"outcome": "failed", "message": "it refused the connection"}
    with pytest.raises(Failure, match=expected) as refused:
        add(zone, *arguments)
    assert ("s3cr3t" in refused.value.text, rows(zone)) == (False, "[]")


def test_their_number_is_limited(zone):
    for number in range(receivers.MOST):
        add(zone, f"r{number}")
    add(zone, "r0", f"{URL}2")
    with pytest.raises(Failure, match="at most"):
        add(zone)


@pytest.mark.parametrize(
    "call", [("receivers",), ("setreceiver", "a", URL), ("testreceiver", "a"), ("delreceiver", "a")]
)
def test_only_administrators_of_this_zone_may(zone, call):
    method, *texts = call
    with pytest.raises(Failure, match="group oneadmin"):
        zone(ALICE, f"one.zone.{method}", 0, *texts)
    with pytest.raises(Failure, match="its own endpoints"):
        zone(ONEADMIN, f"one.zone.{method}", 100, *texts)


def test_a_declared_receiver_gets_its_test_later_and_once(zone):
    first = add(zone, "chat", URL, False, "secret/1")
    assert add(zone, "chat", URL, False, "secret/2").id == first.id
    assert (zone.asked, ledgers.ROWS.get(zone, "chat").incidents["test"].total) == ([], 1)


def test_a_delivery_is_recorded_once_and_only_for_its_url(zone):
    delivery = Delivery(add(zone).id, "s0", 5000, NEWS)
    for _ in range(2):
        zone.decide(recording.update_ledgers, [delivery], {})
    assert ledgers.ROWS.get(zone, "chat").repeats["backup/"].count == 1
    add(zone)
    assert list(ledgers.ROWS.get(zone, "chat").told) == ["backup/"]
    add(zone, "chat", f"{URL}2")
    zone.decide(recording.update_ledgers, [delivery], {delivery.receiver: "it is gone"})
    assert ledgers.ROWS.get(zone, "chat") == ledgers.Ledger()


def test_incidents_are_stored_only_for_receivers_and_survive_a_message_in_flight(zone):
    zone.decide(recording.record_failover, 1, "unheard")
    assert rows(zone) == "[]"
    receiver = add(zone)
    add(zone, "alive", URL, True)
    zone.decide(recording.record_failover, 2, "first")
    zone.decide(recording.update_ledgers, [], {})
    sent = News(incidents=ledgers.ROWS.get(zone, "chat").incidents)
    zone.decide(recording.record_failover, 3, "second")
    zone.decide(recording.update_ledgers, [], {})
    zone.decide(recording.update_ledgers, [Delivery(receiver.id, "s0", 5000, sent)], {})
    assert ledgers.ROWS.get(zone, "chat").incidents == {
        "failover": ledgers.Tally(2, 1, ("second",))
    }
    assert (incidents.ROWS.keys(zone), ledgers.ROWS.get(zone, "alive").incidents) == ([], {})


def test_fenced_hosts_and_restarted_vms_are_stored_with_their_cause():
    cloud = fencing_zone.Zone(known := Known())
    add(known, "chat", URL, False, "secret/1")
    cloud.deploy()
    cloud.lose()
    cloud.advance()
    cloud.answer("fence@b", "failed", message="wrong password")
    assert incidents.ROWS.keys(known) == []
    cloud.advance()
    cloud.run()
    cloud.evacuate()
    cloud.run()
    known.decide(recording.update_ledgers, [], {})
    known.decide(autostart.start, 0, fencing_zone.B)
    known.decide(recording.update_ledgers, [], {})
    tallies = ledgers.ROWS.get(known, "chat").incidents
    assert tallies["fenced"].latest == ("Host 0 (kvm-a) did not answer, and was powered off",)
    assert tallies["restarted"].latest == (
        "VM 0 restarts on kvm-b, since kvm-a is fenced",
        "VM 0 restarts, since host kvm-b has rebooted",
    )


@pytest.mark.parametrize("verb", ["set", "test", "del"])
@pytest.mark.parametrize("name", [URL, URL.removeprefix("https://"), "s3cr3t@example.org", "chat"])
def test_only_a_valid_name_reaches_logs_records_and_events(verb, name):
    method = METHODS.get(f"one.zone.{verb}receiver")
    record = describing.build_record(
        ONEADMIN, method, (0, name), now=0, stored=lambda *_: None, error="refused"
    )
    shown = (
        name in str(method.loggable([0, name], 99)),
        name in str(record),
        public.shows(method.parameters[1], name),
    )
    assert shown == (name == "chat",) * 3
    assert method.loggable([name], 99) == ["****"]
