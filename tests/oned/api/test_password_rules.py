"""Passphrases, and MIN_PASSWORD_LENGTH."""

from dataclasses import replace

import pytest

from tests.oned.api.audit_trail import ANN, trail  # noqa: F401

# ruff: noqa: F811  # fixtures


@pytest.fixture
def config(config):
    return replace(config, min_password_length=12)  # longer than oneadmin's, which still works


async def test_a_passphrase_is_compared_exactly(trail):
    phrase = "grüne  Äpfel: <馬> & 100%20"
    await trail.call("user.passwd", 2, phrase)
    await trail.call("user.info", -1, who=f"ann:{phrase}")
    await trail.call("user.info", -1, who=f"ann:{phrase.replace('  ', ' ')}", succeeds=False)


@pytest.mark.parametrize(
    ("password", "reason"),
    [("ä" * 11, "min length is 12"), ("a long passphrase ", "end with"), ("a\tb" * 9, "character")],
)
async def test_every_way_to_set_a_password_checks_it(trail, password, reason):
    for call in (
        ("user.allocate", "eve", password, "", []),
        ("user.passwd", 2, password),
        ("user.chauth", 2, "Core", password),
    ):
        assert reason in await trail.call(*call, succeeds=False)
    await trail.call("user.info", -1, who=ANN)


async def test_the_minimum_applies_to_chosen_tokens_but_not_to_other_drivers(trail):
    assert "12" in await trail.call("user.login", "ann", "1", -1, who=ANN, succeeds=False)
    assert "12" in await trail.call("user.allocate", "s", "k", "server_cipher", [], succeeds=False)
    await trail.call("user.allocate", "eve", "", "ldap", [])
    await trail.call("user.allocate", "joe", "issuer #subject", "oidc", [], succeeds=False)


@pytest.mark.parametrize("login", [(), ("--user", "ann", "--password", ANN.partition(":")[2])])
async def test_the_cli_checks_a_password_before_it_hashes_it(trail, typed, login):
    assert "min length is 12" in (await typed("oneuser", "passwd", 2, "--sha256", "x", *login))[2]
    assert (await typed("oneuser", "passwd", 2, "--sha256", "x" * 12, *login))[0] == 0


async def test_the_refusal_of_another_users_full_token_names_its_cause(trail):
    refusal = await trail.call("user.login", "ann", "", 100, -1, succeeds=False)
    assert "with a specific group token: this session's groups differ" in refusal
