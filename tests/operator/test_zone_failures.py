"""The kind of a failed reply comes from its headers."""

import xmlrpc.client

import pytest

from onezone_operator.errors import ZoneBusy, ZoneFailure, ZoneOutcomeUnknown, ZoneRefused
from onezone_operator.zone.codec import decode_answer


def fail(text, headers):
    answer = [False, f"[one.vn.add_ar] {text}", 0x2000, -1]
    with pytest.raises(ZoneFailure) as caught:
        decode_answer(xmlrpc.client.dumps((answer,), methodresponse=True).encode(), headers)
    assert (str(caught.value), caught.value.code) == (answer[1], 0x2000)
    return caught.value


@pytest.mark.parametrize(
    ("named", "kind"),
    [
        ("refused", ZoneRefused),
        ("transient", ZoneBusy),
        ("unknown", ZoneOutcomeUnknown),
        ("of-a-later-release", ZoneOutcomeUnknown),
    ],
)
def test_the_header_decides_and_not_the_wording(named, kind):
    assert type(fail("Cannot process request, try again", {"X-One-Failure": named})) is kind


def test_without_a_header_the_outcome_is_unknown():
    assert type(fail("No", {})) is ZoneOutcomeUnknown


def test_the_attribute_is_decoded():
    headers = {"X-One-Failure": "refused", "X-One-Attribute": "AR%2FGR%C3%96SSE"}
    assert fail("No", headers).attribute == "AR/GRÖSSE"
