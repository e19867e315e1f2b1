"""What a refused sign-on tells the administrator, the required claim, and unusual tokens."""

import asyncio
import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
from joserfc import jwt
from joserfc.jwk import ECKey
from structlog.testing import capture_logs

from oned.api.logins.oidc import claims
from oned.config import parse_config
from oned.config.oidc import OidcSettings
from oned.model.audit import rates
from tests.oned.api.conftest import ONEADMIN
from tests.oned.console.signing_on import carol, config, log_in, provider, settings, user

__all__ = ["carol", "config", "log_in", "provider", "settings", "user"]  # fixtures

ODD = "a'b\"c\\ $(touch x) `touch x`; <&> #é東!"


@pytest.fixture
def refuse(log_in, monkeypatch):
    """Sign on in vain, and return the audit record's parameters, which the log must have too."""
    lines = []
    monkeypatch.setattr("oned.telemetry.logs.write_json", lambda _event, new: lines.extend(new))

    async def run(**claimed):
        lines.clear()
        with capture_logs() as logs:
            page = await log_in(**claimed)
        (record,) = [json.loads(line)["parameters"] for line in lines if '"subject"' in line]
        (logged,) = [line for line in logs if "subject" in line]
        for field in record.keys() - {"type", "user_id", "reason"}:
            assert logged[field] == record[field]
        assert page.startswith(f"401 {record['reason']}")
        assert "oneuser" not in page
        return record | {"page": page}

    return run


@pytest.fixture
def paste(admin, tmp_path):
    """Run a command in a shell, as it appears inside a line of JSON."""
    (tmp_path / "auth").write_text(ONEADMIN)
    environment = os.environ | {
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        "ONE_AUTH": str(tmp_path / "auth"),
        "ONE_XMLRPC": f"{admin.origin}/RPC2",
    }

    async def run(command):
        assert json.dumps(command) == f'"{command}"'
        shell = ["sh", "-c", command]
        await asyncio.to_thread(subprocess.run, shell, env=environment, cwd=tmp_path, check=True)
        assert not (tmp_path / "x").exists()

    return run


@pytest.mark.parametrize(("name", "account"), [("0", "0"), ("o'brien", "o%27brien")])
async def test_the_command_links_the_whole_subject(refuse, paste, log_in, one, *, name, account):
    await one("user.allocate", account, "a-secret", "core", [0])
    person = {"sub": ODD.ljust(255, "s"), "preferred_username": name}
    record = await refuse(**person)
    assert (record["subject"], record["name"], record["groups"]) == (*person.values(), ["dev"])
    assert person["sub"] in record["page"]
    assert "ADMINISTRATOR" in record["warning"]
    await paste(record["link_command"])
    assert await log_in(**person) == account


async def test_a_reserved_or_invalid_name_gets_a_separate_account(refuse, paste, log_in):
    for name in ("serveradmin", None, "\x1b[2J\n\ud800", "x" * 5000, "oneadmin"):
        record = await refuse(preferred_username=name)
        assert {"link_command", "create_command"} & record.keys() == {"create_command"}
        assert record["page"].isprintable()
    await paste(record["create_command"])
    assert (await log_in(preferred_username="oneadmin")).startswith("oneadmin-")


@pytest.mark.parametrize("settings", [{"groups_claim": ""}])
async def test_without_any_group_the_command_creates_the_account(refuse, paste, log_in, user):
    await paste((await refuse())["create_command"])
    assert (await log_in(), user().groups) == ("carol", {1})


async def test_the_commands_map_any_group_and_keep_other_mappings(refuse, paste, log_in, user):
    groups = ["/dev", "0", ODD, "oneadmin"]
    record = await refuse(groups=[*groups, "line\nbreak", ""])
    for group, command in zip(groups, record["map_commands"], strict=True):
        await paste(command)
        assert await log_in(groups=[group]) == "carol"
        assert 0 not in user().groups
    assert await log_in(groups=["dev"]) == "carol"


async def test_the_record_names_claims_without_values_and_has_a_limit(refuse):
    record = await refuse(groups=None, realm={"roles": ["private"]}, phone="private")
    assert {"realm.roles", "phone", "sub"} <= {*record["claims"]}
    assert "private" not in str(record)
    groups = [f"{number:036}" for number in range(5000)]
    record = await refuse(groups=groups)
    assert record["groups"] == [*groups[:221], "(4779 more)"]
    assert len(record["map_commands"]) == 16


async def test_unverified_failures_neither_name_nor_hide_a_person(refuse, log_in, monkeypatch):
    monkeypatch.setattr(rates, "NOTES_EACH", 1)
    with capture_logs() as logs:
        page = await log_in(sub="unverified", exp=1)
    assert "unverified" not in f"{page}{logs}"
    assert (await refuse(groups=[]))["subject"] == "7"


@pytest.mark.parametrize("settings", [{"required_claim": "hd=example.org"}])
async def test_every_login_needs_the_required_claim(refuse, log_in, provider, user, carol):
    record = await refuse(hd="example.net")
    assert (record["received"], user()) == (["example.net"], None)
    assert "command" not in str(record)
    provider.userinfo = {"hd": "example.org"}
    assert await log_in() == "carol"
    ticket = carol.ticket
    provider.userinfo = {}
    assert (await refuse())["received"] == []
    carol.ticket = ticket
    assert not await carol.is_in()


@pytest.mark.parametrize(
    ("required", "claimed", "is_admitted"),
    [
        ("hd = a.org | b.org", {"hd": "b.org"}, True),
        *[("hd=a.org|", {"hd": value}, False) for value in ("a", "xa.org", "A.org", "", None, [])],
        *[("staff=true", {"staff": value}, True) for value in (True, "true", [False, True])],
        *[("staff=true", {"staff": value}, False) for value in (False, 1, {"true": 1}, [[True]])],
        ("guest=false", {"guest": False}, True),
        ("guest=false", {}, False),
        ("acct=0", {"acct": 0}, True),
        ("org.roles=cn=a,dc=b", {"org": {"roles": ["x", "cn=a,dc=b"]}}, True),
        ("org.roles=a", {"org": "a"}, False),
        ("https://example.org/role=a", {"https://example.org/role": "a"}, True),
        ("email=a@b", {"email": "a@b", "email_verified": False}, False),
    ],
)
def test_values_of_the_required_claim(required, claimed, is_admitted):
    parsed = parse_config(f'OIDC = [ REQUIRED_CLAIM = "{required}" ]').oidc
    assert claims.has_required(claimed, parsed) == is_admitted


def test_half_a_character_in_a_name_can_be_sent_to_the_leader():
    assert claims.user_name({"preferred_username": "a\ud83d"}, OidcSettings()).encode() == b"a?"


def test_a_mistake_in_the_required_claim_refuses_without_suspending():
    parsed = parse_config('OIDC = [ REQUIRED_CLAIMS = "a=b" ]').oidc
    with pytest.raises(claims.Rejected, match="oned check"):
        claims.has_required({"a": "b"}, parsed)


@pytest.mark.parametrize("claimed", [{"hasgroups": True}, {"groups": {"a": 1}}, {"groups": [7]}])
def test_unknown_groups_are_not_taken_for_none(claimed):
    with pytest.raises(claims.Rejected):
        claims.groups(claimed, OidcSettings())


async def test_a_key_may_appear_only_when_the_token_is_signed(log_in, provider):
    def sign(claimed):
        provider.key = ECKey.generate_key("P-384")
        return jwt.encode({"alg": "ES384"}, claimed, provider.key, algorithms=["ES384"])

    assert await log_in() == "carol"
    provider.sign = sign
    assert await log_in() == "carol"


async def test_a_header_may_hold_a_certificate_chain(log_in, provider):
    header = {"alg": "ES256", "x5c": ["A" * 2400] * 5}
    provider.sign = lambda claimed: jwt.encode(header, claimed, provider.key)
    assert await log_in() == "carol"
