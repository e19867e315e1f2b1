"""Whom an invitation without a server's name admits, and why it refuses."""

import pytest

from oned.net import pki
from oned.raft.types import Configuration, Member, ServerId
from oned.server.enrolment.open_invitations import Applicant, OpenInvitations

NOW = 1_800_000_000.0
FIRST = Member(ServerId(0), "first", "https://192.0.2.1:2633/RPC2", "192.0.2.1:2635")
MEMBERS = Configuration((FIRST,))
A, B, C = (Applicant(name, f"192.0.2.{ord(name)}", f"key {name}") for name in "abc")


@pytest.fixture
def invitations(tmp_path):
    pki.create_authority(tmp_path)
    return OpenInvitations(tmp_path)


def test_it_admits_its_number_of_machines_and_each_of_them_again(invitations):
    secret = invitations.create(2, 60, NOW).secret
    assert [invitations.admit(secret, each, MEMBERS, NOW) for each in (A, A, B, A)] == [""] * 4
    assert "used up: it has admitted b, a" in invitations.admit(secret, C, MEMBERS, NOW)
    assert invitations.usable(NOW) == []


@pytest.mark.parametrize(
    ("applicant", "cause"),
    [
        (Applicant("first", "192.0.2.9", "key"), "the name first is taken"),
        (Applicant("other", "192.0.2.1", "key"), "the address 192.0.2.1 is taken"),
        (Applicant("a", "192.0.2.9", "a clone's key"), "the name a is taken"),
        (Applicant("first", "192.0.2.1", "a new disk's key"), ""),
        (Applicant("a", "192.0.2.9", A.key), ""),  # It has corrected its address.
    ],
)
def test_a_name_and_an_address_belong_to_one_server(invitations, applicant, cause):
    secret = invitations.create(2, 60, NOW).secret
    invitations.admit(secret, A, MEMBERS, NOW)
    refusal = invitations.admit(secret, applicant, MEMBERS, NOW)
    assert (cause in refusal, bool(refusal)) == (True, bool(cause))


def test_an_ended_invitation_says_why(invitations):
    secret = invitations.create(2, 60, NOW).secret
    assert "expired at 2027-01-15 08:01 UTC" in invitations.admit(secret, A, MEMBERS, NOW + 60)
    assert "clock of that server was ahead" in invitations.admit(secret, A, MEMBERS, NOW - 86400)
    assert invitations.admit(secret, A, MEMBERS, NOW) == ""
    assert invitations.revoke_all(NOW) == 1
    assert "revoked" in invitations.admit(secret, A, MEMBERS, NOW)
    invitations.create(1, 60, NOW + 30 * 86400)
    assert "unknown" in invitations.admit(secret, A, MEMBERS, NOW)


def test_a_token_can_be_printed_again_but_is_stored_nowhere(invitations, tmp_path):
    token = invitations.token_of(invitations.create(1, 60, NOW))
    (stored,) = OpenInvitations(tmp_path).usable(NOW)
    assert (invitations.token_of(stored), stored.secret) == (token, token.digest)
    assert token != invitations.token_of(invitations.create(1, 60, NOW))
    assert not any(token.secret.hex() in path.read_text() for path in tmp_path.rglob("*.json"))
