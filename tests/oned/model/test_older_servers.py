"""The kind of a failure whose reply states none. The texts are those of the released servers."""

import pytest

from oned.model.calls.failures import Code, FailureKind
from oned.model.calls.replies import received

CHECK = (
    ". The request may have been carried out, or may be later; check whether it took effect before"
    " you retry"
)
NOT_ADMITTED = "The master has not admitted this zone: 192.0.2.1:2638: "
WRONG_PASSWORD = (
    "oneadmin has another password in the master. Give that one, or set it in this zone first"
)

TRANSIENT = [
    # OpenNebula, and every release
    "Cannot process request, no leader found",
    "Cannot process request, oned cluster in election mode",
    "Cannot process request, oned cluster is replicating log",
    # since 0.1
    "Cannot process request, too many changes are in flight, try again",
    "Cannot process request, another change of the zone's servers is under way, try again",
    "Cannot process request, the database of this server cannot be read",
    "Cannot process request, this server has no copy of the zone's database yet",
    "Cannot process request, the leader answered HTTP 503",
    "Cannot process request, the leader cannot be reached",
    # later
    "Cannot process request, you have 1024 calls in progress, try again",
    "Cannot process request, LDAP is unavailable: see this server's log",
    "Nothing was changed: the zone is being activated, try again",
    "Nothing was changed: the master's role is moving, try again",
    "Nothing was changed: too many calls wait for the master zone, try again",
    (
        "Nothing was changed: this call needs the master of the federation, zone 0, which is"
        " unavailable: it has not answered"
    ),
    (
        "User couldn't be authenticated, aborting call. Too many wrong passwords for this user came"
        " from your address, try again in 4 s"
    ),
    "Server 1 has to wait with its restart: Server 2 (zone-2) has not answered this leader yet",
    "Server 2 (zone-2) is too far behind: it lacks 5000 entries, try again later",
    "The increments of backup 7 are being merged. Try again later",
    "Image 7 is still being adopted. Try again later",
    (
        "Could not perform 'recover retry' on VN 3, its VMs are still being queued. Try again in a"
        " moment"
    ),
]
UNKNOWN = [
    "RPC call timed out and aborted",
    f"Outcome unknown: leadership was lost while the change was being replicated{CHECK}",
    f"Outcome unknown: the leader did not answer in time{CHECK}",
    "Internal error, see the log of this server",
    "This request is too old to tell whether it was carried out. Check, and send a new one",
    "The master does not answer. Repeat the join",
    f"{NOT_ADMITTED}the connection was lost. Repeat the join",
]
REFUSED = [
    "Cannot process request, zone disabled",
    "User couldn't be authenticated, aborting call.",
    "Error getting zone [7].",
    "NAME is already taken by NET 3.",
    "Nothing was changed",
    "Nothing was changed: the change contradicts what the database holds",
    "Nothing was changed: a change has 4 MiB at most",
    (
        "Nothing was changed: this server lost leadership while it was busy with this very call. It"
        " is not forwarded to the next leader; make it smaller"
    ),
    "Nothing was changed: this zone is not a standby",
    f"{NOT_ADMITTED}{WRONG_PASSWORD}",
]


@pytest.mark.parametrize(
    ("kind", "texts"), [("transient", TRANSIENT), ("unknown", UNKNOWN), ("refused", REFUSED)]
)
@pytest.mark.parametrize("prefix", ["[one.vm.action] ", ""], ids=["to a client", "to a slave"])
def test_the_text_tells_the_kind(kind, texts, prefix):
    found = {text: received(Code.INTERNAL, prefix + text).kind for text in texts}
    assert found == dict.fromkeys(texts, kind)


def test_a_users_text_tells_nothing():
    for text in TRANSIENT + UNKNOWN:
        quoted = f"[one.vn.allocate] Invalid NAME: [one.x] {text}\n{text}"
        assert received(Code.INTERNAL, quoted).kind is FailureKind.REFUSED


def test_opennebula_may_yet_apply_a_change_that_it_could_not_replicate():
    assert received(Code.REPLICATION, "[one.zone.replicate] x").kind is FailureKind.UNKNOWN


def test_a_stated_kind_overrules_the_text():
    assert received(Code.INTERNAL, TRANSIENT[0], "refused").kind is FailureKind.REFUSED
    assert received(Code.ACTION, REFUSED[0], "transient").kind is FailureKind.TRANSIENT
    assert received(Code.ACTION, REFUSED[0], "of a later release").kind is FailureKind.UNKNOWN


def test_a_join_is_refused_for_its_password():
    for text in (WRONG_PASSWORD, f"[one.federation.join] {NOT_ADMITTED}{WRONG_PASSWORD}"):
        assert received(Code.ACTION, text).attribute == "password"
    assert not received(Code.ACTION, f"{NOT_ADMITTED}The token has expired").attribute
