"""The zone's own credentials are encrypted even if oned.conf's lists omit them."""

from contextlib import closing

import pytest

from oned.config import parse_config
from oned.model.calls.template_argument import TemplateArgument
from oned.model.pools.encryption import AttributeCipher
from tests.oned.resources.support.decisions import ONEADMIN, Known


@pytest.mark.parametrize("listed", ["", "OTHER"])
@pytest.mark.parametrize(
    ("noun", "name"), [("host", "FENCE_PASSWORD"), ("datastore", "RESTIC_S3_SECRET_ACCESS_KEY")]
)
def test_they_are_encrypted_whatever_oned_conf_lists(listed, noun, name):
    with closing(Known()) as zone:
        zone.cipher = AttributeCipher("k" * 32)
        zone.config = parse_config(f'{noun.upper()}_ENCRYPTED_ATTR = "{listed}"')
        zone(ONEADMIN, "one.host.allocate", "node", "dummy", "dummy", -1)
        zone(ONEADMIN, f"one.{noun}.update", 0, TemplateArgument.parse(f"{name}=hunter2"), 1)
        assert "hunter2" not in str(zone.rows(f"SELECT body FROM {noun}_pool"))
        assert "hunter2" in zone(ONEADMIN, f"one.{noun}.info", 0, True)
