"""What a VM's record holds, and who can open it."""

import random

import pytest
from msgspec.structs import replace

from oned.agent.actions import declared
from oned.model.calls.draft import Draft
from oned.model.pools.encryption import AttributeCipher
from oned.resources.images import Image
from oned.resources.vms.model import Vm
from oned.resources.vms.records import building, envelope, sites
from tests.oned.resources.support.decisions import ONEADMIN, new_call
from tests.oned.resources.support.life_cycle import SMALL, Cloud

KEY = AttributeCipher("k" * 32)

VERSION_1 = (
    "onezone-vm-record:1:vm-7-9:5:a.b:17:P8Ego17n5Qz7U7yH+pOYsclmRilfSmPORZEU5V5mDtNS63L24CmRCqrF"
    "nPRut6dQeHOGIdrApC7nr5BQgmjZMd0ocM+K44dG+aDUJPBCvqWkY/EtNxuxHS6nbTAPRiwk5he5FpeVgNSSHY5yd5Ts"
    "Koe2ekKbeH6KJZzTFFkowSDWFzqT611zYi4vdf8693EAz2biApW7GfIaIdJ8VIjKYgt6X7h0mIjWMkf6LN7z3rhdHQfg"
    "848kI6e/b/dkW/5PgVrDYi9KrL7VbX3Re3UJ3kmqeN05JEhVXy2xT+cV/DCg6DaSCam3lzE1owoWfFISRUtoHX79pwT8"
    "JqLXo+ngWwa5GS4evJTzsAL+J6xOZe8="
)
"""Hosts and backups keep such records across upgrades."""


@pytest.fixture
def record(known):
    cloud = Cloud(known)
    cloud.create_image()
    cloud.finish_image()
    cloud.start(SMALL + "DISK = [IMAGE_ID = 0]")
    return building.of(new_call(known, ONEADMIN), cloud.vm(), 17)


def test_a_record_names_all_that_its_vm_uses(record):
    assert [(used.kind, used.oid, used.name) for used in record.references] == [
        ("CLUSTER", 0, "default"),
        ("DATASTORE", 0, "system"),
        ("DATASTORE", 1, "default"),
        ("GROUP", 1, "users"),
        ("HOST", 0, "node-0"),
        ("IMAGE", 0, "data"),
        ("USER", 2, "alice"),
    ]
    image, reference = Image.parse(record.images[0]), record.reference(Image.KIND, 0)
    assert (reference.uname, reference.facts) == ("alice", {"REGTIME": str(image.regtime)})
    assert (record.home.hostname, record.stamp.applied) == ("node-0", 17)


def test_the_present_key_or_a_former_one_opens_it(record):
    sealed = envelope.seal(KEY, record)
    assert envelope.unseal(KEY, sealed, record.subject) == record
    assert envelope.unseal(AttributeCipher("n" * 32, KEY.keys), sealed) == record
    for cipher in (AttributeCipher("n" * 32), None):
        with pytest.raises(envelope.Unreadable, match="one_key"):
            envelope.unseal(cipher, sealed)
    with pytest.raises(envelope.Unreadable, match="another VM"):
        envelope.unseal(KEY, sealed, "vm-0-1")


def test_the_first_format_opens():
    record = envelope.unseal(KEY, VERSION_1)
    assert (record.oid, record.stamp, record.home.port) == (7, (5, "a.b", 17), 5907)
    assert (record.operation.kind, record.schedules[0].action) == ("deploy", "reboot")


def test_no_changed_or_shortened_record_opens():
    for at, character in enumerate(VERSION_1[:-4]):  # The last character has unused bits.
        changed = VERSION_1[:at] + ("2" if character != "2" else "3") + VERSION_1[at + 1 :]
        for damaged in (changed, VERSION_1[:at]):
            with pytest.raises(envelope.Unreadable):
                envelope.unseal(KEY, damaged)


def test_a_record_that_no_host_could_return_is_refused(record):
    with pytest.raises(envelope.TooLarge, match="640 KiB"):
        envelope.seal(KEY, replace(record, body=random.Random(0).randbytes(500_000).hex()))


def test_a_vm_that_was_imported_read_only_gets_none(known):
    def make_read_only(call):
        with Draft(call) as draft:
            draft.edit(Vm, 0).make_read_only("its driver is unknown")

    Cloud(known).start(SMALL + "READ_ONLY = a_users_attribute")
    assert known.decide(sites.of_vm, 0) == sites.Site("node-0", "/var/lib/one/datastores/0/0")
    known.decide(make_read_only)
    assert known.decide(sites.of_vm, 0) is None


def test_hosts_know_each_action_that_carries_a_record():
    assert declared().keys() >= sites.CARRIERS
