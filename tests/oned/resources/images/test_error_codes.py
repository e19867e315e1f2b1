"""A failed adoption is found by its reason code, or by the text that a release stored."""

from contextlib import closing

import pytest

from oned.model.calls.reason_codes import ReasonCode
from oned.resources.images import adoption
from oned.resources.images.model import Image
from tests.oned.resources.support.decisions import ONEADMIN
from tests.oned.resources.support.inventory import Inventory


@pytest.mark.parametrize(
    ("code", "message", "failed"),
    [
        (ReasonCode.ADOPTION_FAILED, "Other words", [0]),
        (ReasonCode.CREATION_FAILED, "Error adopting image: x", []),
        (None, "Error adopting image: x", [0]),
        (None, "Error uploading image: Error adopting image: x", []),
    ],
)
def test_failed_adoptions_are_listed(code, message, failed):
    with closing(Inventory()) as zone:
        with zone.draft(ONEADMIN) as draft:
            image = draft.edit(Image, 0)
            if code:
                image.fail_with_code(draft.call, code, message)
            else:
                image.fail(message, 0)
        assert adoption.list_failed(zone) == failed
        image.make_ready()
        assert image.error_code == ""
