"""A mistake in a setting that protects logins fails the check, and leaves the protection on."""

import hashlib
from operator import attrgetter

import pytest

from oned.config.comparison import digests
from oned.config.oidc import UNCLEAR_CLAIM
from oned.config.reader import parse_config

TLS = "API_TLS=[CERTIFICATE=/a, KEY=/b"
LENGTH = attrgetter("min_password_length")
HSTS = attrgetter("api_tls.hsts_seconds")


@pytest.mark.parametrize(
    ("text", "read", "expected"),
    [
        ("MIN_PASSWORD_LENGTH=100", LENGTH, 64),
        ("MIN_PASSWORD_LENGTH=[A=1]", LENGTH, 64),
        ("MIN_PASSWORD_LENGHT=12", LENGTH, 12),
        ("PASSWORD_MIN_LENGTH=12", LENGTH, 12),
        ("OIDC=[MIN_PASSWORD_LENGTH=12]", LENGTH, 12),
        ("MIN_PASSWORD_LENGTH=1 MIN_PASSWORD_LENGTH=12", LENGTH, 12),
        ("MIN_PASSWORD_LENGTH=12 MIN_PASSWORD_LENGTH=1", LENGTH, 12),
        (f"{TLS}, HSTS_MAX_AGE=long]", HSTS, 3600),
        (f"{TLS}, HSTS_MAX_AGE=0, HSTS_MAX_AGE=9]", HSTS, 3600),
        (f"{TLS}, HSTS=600]", HSTS, 600),
        (f"{TLS}] HSTS_MAX_AGE=600", HSTS, 600),
        ("HSTS_MAX_AGE=600", HSTS, 600),
    ],
)
def test_the_strictest_number_applies(text, read, expected):
    config = parse_config(text)
    assert read(config) == expected
    assert config.hazards
    assert "the default applies" not in str(config.warnings)
    assert "the first" not in str(config.warnings)


@pytest.mark.parametrize(
    "text",
    [
        *(f'OIDC=[REQUIRED_CLAIM="{text}"]' for text in ("hd", "hd=", "=a", "hd=|")),
        'OIDC=[REQUIRED_CLAIMS="a=b"]',
        'OIDC=[REQUIRED_CLAIM="a=b", REQUIRED_CLAIM="c=d"]',
        'OIDC=[REQUIRED_CLAIM="a=b", REQUIRED_CLAIM_2="c=d"]',
        'OIDC=[LABEL=a] OIDC=[REQUIRED_CLAIM="a=b"]',
        'OIDC_REQUIRED_CLAIM="a=b"',
    ],
)
def test_a_claim_is_never_guessed(text):
    config = parse_config(text)
    assert config.oidc.required_claim == UNCLEAR_CLAIM
    assert config.hazards


@pytest.mark.parametrize(
    "text", ["DEFAULT_UMASK=113 DEFAULT_UMASK=177", f"{TLS}, ALLOW_HTTP=YES, ALLOW_HTTP=NO]"]
)
def test_two_values_of_any_guard_fail_the_check(text):
    assert parse_config(text).hazards


@pytest.mark.parametrize("text", ["", "MIN_PASSWORD_LENGTH = 1", "MIN_PASSWORD_LENGTH = 8"])
def test_a_password_needs_eight_characters_also_with_the_file_of_an_earlier_release(text):
    config = parse_config(text)
    assert (config.min_password_length, config.warnings) == (8, ())
    assert digests(config)["MIN_PASSWORD_LENGTH"] == hashlib.sha256(b'"1"').hexdigest()[:12]


@pytest.mark.parametrize("value", ["YES", "NO"])
def test_a_file_with_the_former_switch_for_tokens_passes_the_check(value):
    assert not parse_config(f"STRICT_TOKEN_EXPIRY = {value}").hazards


def test_equal_repetitions_and_similar_settings_are_no_mistakes():
    text = 'MIN_PASSWORD_LENGTH=9 OIDC=[USER_CLAIM=a, REQUIRED_CLAIM="a=b"] ADMIN_PASSWORD=x\n'
    assert not parse_config(text * 2).hazards
