"""The kind of a failed reply: from its headers, or from the wording of an older server."""

import xmlrpc.client

import pytest

from onezone_operator.errors import ZoneBusy, ZoneFailure, ZoneOutcomeUnknown, ZoneRefused
from onezone_operator.zone.codec import decode_answer

CANNOT = "Cannot process request, "
RELEASED = {
    # Since 0.1
    f"{CANNOT}no leader found": ZoneBusy,
    f"{CANNOT}oned cluster in election mode": ZoneBusy,
    f"{CANNOT}oned cluster is replicating log": ZoneBusy,
    f"{CANNOT}the database of this server cannot be read": ZoneBusy,
    f"{CANNOT}the leader cannot be reached": ZoneBusy,
    f"{CANNOT}the leader answered HTTP 503": ZoneBusy,
    f"{CANNOT}too many changes are in flight, try again": ZoneBusy,
    f"{CANNOT}another change of the zone's servers is under way, try again": ZoneBusy,
    f"{CANNOT}zone disabled": ZoneRefused,
    "Server 2 (zone-2) is too far behind: it lacks 5000 entries, try again later": ZoneBusy,
    "Outcome unknown: leadership was lost while the change was being replicated. The request may"
    " have been carried out, or may be later; check whether it took effect before you retry": (
        ZoneOutcomeUnknown
    ),
    "Internal error, see the log of this server": ZoneOutcomeUnknown,
    "User couldn't be authenticated, aborting call.": ZoneRefused,
    "Error getting user [7].": ZoneRefused,
    # In 0.4
    f"{CANNOT}this server was removed from its zone. Use another server": ZoneBusy,
    "Nothing was changed: this call needs the master of the federation, zone 0": ZoneBusy,
    "Nothing was changed: the master's role is moving, try again": ZoneBusy,
    "Nothing was changed: too many calls wait for the master zone, try again": ZoneBusy,
    "Nothing was changed: the zone is being activated, try again": ZoneBusy,
    "Nothing was changed: the change contradicts what the database holds": ZoneRefused,
    "Image 3 is still being adopted. Try again later": ZoneBusy,
    # Users' text that a server quotes
    'DS_MAD named "] Outcome unknown" is not defined in oned.conf': ZoneRefused,
    'DS_MAD named "] Cannot process request" is not defined in oned.conf': ZoneRefused,
}


def fail(text, headers):
    answer = [False, f"[one.vn.add_ar] {text}", 0x2000, -1]
    with pytest.raises(ZoneFailure) as caught:
        decode_answer(xmlrpc.client.dumps((answer,), methodresponse=True).encode(), headers)
    assert (str(caught.value), caught.value.code) == (answer[1], 0x2000)
    return caught.value


@pytest.mark.parametrize(("text", "kind"), RELEASED.items())
def test_without_a_header_the_wording_decides(text, kind):
    assert type(fail(text, {})) is kind


@pytest.mark.parametrize(
    ("named", "kind"),
    [
        ("refused", ZoneRefused),
        ("transient", ZoneBusy),
        ("unknown", ZoneOutcomeUnknown),
        ("of-a-later-release", ZoneOutcomeUnknown),
    ],
)
def test_with_a_header_the_wording_decides_nothing(named, kind):
    assert {type(fail(text, {"X-One-Failure": named})) for text in RELEASED} == {kind}


def test_the_attribute_is_decoded():
    headers = {"X-One-Failure": "refused", "X-One-Attribute": "AR%2FGR%C3%96SSE"}
    assert fail("No", headers).attribute == "AR/GRÖSSE"
