"""The kind of a failure whose reply states none. The texts are those of OpenNebula's daemon."""

import pytest

from oned.model.calls.failures import Code, FailureKind
from oned.model.calls.replies import received

NO_LEADER = "Cannot process request, no leader found"
KINDS = {
    NO_LEADER: "transient",
    "Cannot process request, oned cluster in election mode": "transient",
    "Cannot process request, oned cluster is replicating log": "transient",
    "RPC call timed out and aborted": "unknown",
    "Cannot process request, zone disabled": "refused",
    "User couldn't be authenticated, aborting call.": "refused",
    "Error getting zone [7].": "refused",
}


@pytest.mark.parametrize("prefix", ["[one.vm.action] ", ""])
def test_the_text_tells_the_kind(prefix):
    assert {text: received(Code.INTERNAL, prefix + text).kind for text in KINDS} == KINDS


def test_a_users_text_tells_nothing():
    for text in KINDS:
        quoted = f"[one.vn.allocate] Invalid NAME: [one.x] {text}\n{text}"
        assert received(Code.INTERNAL, quoted).kind is FailureKind.REFUSED


def test_opennebula_may_yet_apply_a_change_that_it_could_not_replicate():
    assert received(Code.REPLICATION, "[one.zone.replicate] x").kind is FailureKind.UNKNOWN


def test_a_stated_kind_overrules_the_text():
    assert received(Code.INTERNAL, NO_LEADER, "refused").kind is FailureKind.REFUSED
    assert received(Code.ACTION, "No", "transient").kind is FailureKind.TRANSIENT
    assert received(Code.ACTION, "No", "of a later release").kind is FailureKind.UNKNOWN
