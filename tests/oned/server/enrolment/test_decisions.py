"""Who may join with what, and what a first server lacks."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from oned.base.errors import JoinError
from oned.config import AUTO, Config, default_text, for_member, load_environment, parse_config
from oned.net import pki
from oned.server.enrolment.invitations import Invitation, Invitations
from oned.server.enrolment.machine import observe
from oned.server.enrolment.renewal import is_due
from oned.server.enrolment.tokens import Token
from oned.server.sealing.layout import Layout

NOW = 1000.0


def test_token_survives_being_copied():
    token = Token.create("ab" * 32)
    assert Token.parse(f" {token}\n") == token
    assert str(token) not in repr(token)


@pytest.mark.parametrize("text", ["", "x", "ä", "a" * 63, "a" * 68, "!" * 64])
def test_what_is_no_token_is_refused_and_not_shown(text):
    with pytest.raises(JoinError, match="this is no token") as refused:
        Token.parse(text)
    assert len(text) < 60 or text not in str(refused.value)


def test_invitation_is_for_the_first_machine_that_uses_it(tmp_path):
    invitations = Invitations(tmp_path)
    invitations.add(Invitation("a", ("192.0.2.1",), secret="s", expires=2000))
    invitations.add(Invitation("b", (), secret="t", expires=2000))
    assert invitations.redeem("u", "key", NOW) is None
    used = invitations.redeem("s", "key", NOW)
    assert used is not None
    assert (used.server, used.hosts) == ("a", ("192.0.2.1",))
    assert invitations.redeem("s", "another", NOW) is None
    assert invitations.redeem("s", "key", NOW) == used, "the answer may have been lost"


def test_invitation_from_the_future_is_refused(tmp_path):
    invitations = Invitations(tmp_path)
    invitations.add(Invitation("a", (), secret="s", expires=NOW + 400 * 86400))
    assert invitations.redeem("s", "key", NOW) is None


def test_invitation_ends_with_its_time_or_the_next_one(tmp_path):
    invitations = Invitations(tmp_path)
    invitations.add(Invitation("a", (), secret="old", expires=2000))
    invitations.add(Invitation("a", (), secret="new", expires=1500))
    assert invitations.redeem("old", "key", NOW) is None
    assert invitations.redeem("new", "key", 1500) is None
    assert list((tmp_path / "invitations").iterdir()) == []


def test_certificate_is_due_in_its_last_third_or_when_the_ca_changes(tmp_path):
    authority = pki.create_authority(tmp_path / "ca")
    path = pki.issue_server(authority, "a", hosts=(), directory=tmp_path, days=300)
    (certificate,) = pki.read_authorities(path)
    now = datetime.now(UTC)
    assert not is_due(certificate, authority.certificate, now + timedelta(days=190))
    assert is_due(certificate, authority.certificate, now + timedelta(days=210))
    other = pki.create_authority(tmp_path / "other", authority.zone_uuid)
    assert is_due(certificate, other.certificate, now)


@pytest.mark.parametrize(
    "text",
    [
        default_text(),
        'FEDERATION = [ MODE = "STANDALONE", SERVER_ID = 0 ]\n# SERVER_ID = 3\n',
        'FEDERATION = [\n  SERVER_ID     = "7", # this one\n  ZONE_ID = 0 ]\n',
    ],
)
def test_settings_for_another_server_differ_in_the_id_alone(text):
    changed = for_member(text)
    assert parse_config(changed).federation.server_id == AUTO
    before, after = text.splitlines(), changed.splitlines()
    assert sum(old != new for old, new in zip(before, after, strict=True)) == 1


@pytest.mark.parametrize("variable", ["ONED_BOOTSTRAP", "ONED_REBUILD", "ONED_FOUNDING"])
def test_a_zone_that_somebody_else_makes_is_not_made_here(tmp_path, variable):
    config = Config()
    environment = replace(load_environment(config, {}), var=tmp_path)
    assert observe(Layout(config, environment), {variable: "{}"}).is_managed
