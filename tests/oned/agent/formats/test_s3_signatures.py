"""Signed URLs equal those of another implementation. Nothing is sent."""

import calendar
import time
from datetime import timedelta
from urllib.parse import parse_qs, urlsplit

import obstore
import pytest
from obstore.store import S3Store

from oned.agent.protocol.bucket import signed_url
from oned.resources.markets import attributes
from oned.template import Template

KEYS = "ACCESS_KEY_ID=ab SECRET_ACCESS_KEY=c/d REGION=eu-test-1"


@pytest.mark.parametrize("key", ["marketapp-7", "a b+ü"])
def test_the_signature_is_that_of_obstore(key):
    store = S3Store(
        "apps",
        endpoint="http://127.0.0.1:9",
        region="eu-test-1",
        access_key_id="ab",
        secret_access_key="c/d",
    )
    expected = parse_qs(urlsplit(obstore.sign(store, "GET", key, timedelta(seconds=900))).query)
    now = calendar.timegm(time.strptime(expected["X-Amz-Date"][0], "%Y%m%dT%H%M%SZ"))
    text = f"{KEYS} BUCKET=apps ENDPOINT=http://127.0.0.1:9/"
    url = signed_url(attributes.bucket(Template.parse(text)), "GET", key, now=now)
    assert parse_qs(urlsplit(url).query) == expected


@pytest.mark.parametrize(
    ("text", "url"),
    [
        ("BUCKET=apps", "https://apps.s3.eu-test-1.amazonaws.com"),
        ("BUCKET=my.apps", "https://s3.eu-test-1.amazonaws.com/my.apps"),
        ("BUCKET=apps ENDPOINT=https://s3.example", "https://s3.example/apps"),
        ("BUCKET=apps ENDPOINT=https://s3.example FORCE_PATH_STYLE=NO", "https://apps.s3.example"),
    ],
)
def test_the_address_of_a_bucket(text, url):
    assert attributes.bucket(Template.parse(f"{KEYS} {text}"))["url"] == url
