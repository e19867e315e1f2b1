"""The state of a zone's credentials, and the settings for logins."""

import pytest

from oned.config import parse_config
from oned.model.accounts import passwords
from onezone_operator.fixtures import salted_hashes
from onezone_operator.resources.configuration import build_oned_conf
from tests.operator.support.facts import build_zone
from tests.operator.support.settling import grown


async def test_the_status_shows_how_the_zone_stores_credentials():
    world = await grown(3)
    for world.protection in ("plain", "converting", "protected"):
        await world.run_pass()
        assert world.zone().status.credentials.state == world.protection
        assert world.says_in_force()


def test_the_servers_read_the_proxies_that_end_tls():
    zone = build_zone(tls={"proxies": ["10.0.0.0/8", "fd00::1"]})
    assert parse_config(build_oned_conf(zone)).attributes.get("TLS_PROXIES") == "10.0.0.0/8 fd00::1"


def test_the_servers_read_the_minimum_length_and_hsts():
    zone = build_zone(minPasswordLength=15, tls={"hstsMaxAgeSeconds": 2**31 - 1})
    config = parse_config(build_oned_conf(zone))
    assert (config.min_password_length, config.api_tls.hsts_seconds) == (15, 2**31 - 1)


@pytest.mark.parametrize(
    ("spec", "line"),
    [
        ({}, None),
        ({"strictTokenExpiry": True}, "YES"),
        ({"profile": "Production"}, "YES"),
        ({"profile": "Production", "strictTokenExpiry": False}, "NO"),
        ({"profile": "Production", "strictTokenExpiry": False, "image": "oned:0.8.0"}, None),
    ],
)
def test_servers_of_0_7_keep_their_expiry_of_tokens(spec, line):
    zone = build_zone(**{"image": "oned:0.7.0", **spec}).with_defaults()
    assert (
        parse_config(build_oned_conf(zone)).attributes.get("STRICT_TOKEN_EXPIRY") or None
    ) == line


def test_the_operator_verifies_the_servers_hashes():
    stored = passwords.HashInput.seeded("a" * 64, "seed").compute()
    assert salted_hashes.is_salted(stored)
    assert salted_hashes.verify(stored, "a" * 64)
    assert not salted_hashes.verify(stored, "b" * 64)
    assert not salted_hashes.is_salted(stored.replace("m=19456", "m=19456000"))
