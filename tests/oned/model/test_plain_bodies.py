"""The fast path reads a body as the XML parser does, or leaves it to the parser."""

from dataclasses import replace

import pytest

from oned.model.access.permissions import Lock, Permissions
from oned.resources.documents import Document
from oned.template import Template


@pytest.mark.parametrize(
    ("changes", "is_plain"),
    [
        ({}, True),
        ({"name": "é x", "type": -1, "permissions": Permissions(0o751)}, True),
        ({"template": Template.parse('A="</TEMPLATE></DOCUMENT>\n" TEMPLATE=[B=1]')}, True),
        ({"name": "a&<b>"}, False),
        ({"lock": Lock(1, 2, 3)}, False),
        ({"unknown_xml": "<NEW><TEMPLATE>1</TEMPLATE></NEW>"}, False),
    ],
)
def test_a_body_reads_back_on_either_path(changes, is_plain):
    document = replace(Document(oid=1, name="a", type=7), **changes)
    body = document.body()
    assert bool(Document.KIND.plain_bodies.read(body)) == is_plain
    assert Document.parse(body) == Document.parse(f"{body}\n") == document
