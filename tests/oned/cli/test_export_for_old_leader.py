"""Below the level of safeguards, the client checks an exported app's restricted attributes."""

from types import SimpleNamespace

import pytest
from lxml import etree

from oned.cli.programs.onemarketapp.compat import check_restricted
from oned.cli.toolkit.resource import CommandError
from oned.model.tables.levels import Level
from oned.template import Template

CONFIG = "<C><VM_RESTRICTED_ATTR>raw/data</VM_RESTRICTED_ATTR></C>"


def is_refused(text, *, level=Level.SAFEGUARDS - 1, gid=1):
    session = SimpleNamespace(call=lambda _: level, document=lambda _: etree.fromstring(CONFIG))
    app = etree.fromstring(f"<APP><UID>5</UID><GID>{gid}</GID><UNAME>ann</UNAME></APP>")
    try:
        check_restricted(session, app, Template.parse(text))
    except CommandError:
        return True
    return False


@pytest.mark.parametrize("text", ["AS_UID=0", "RAW=[DATA=x]"])
def test_a_users_app_may_not_set_a_restricted_attribute(text):
    assert is_refused(text)
    assert not is_refused(text, gid=0)
    assert not is_refused(text, level=Level.SAFEGUARDS)


def test_other_items_of_the_vector_pass():
    assert not is_refused("RAW=[TYPE=kvm]")
