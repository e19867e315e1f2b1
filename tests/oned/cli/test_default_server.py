"""Without a named front-end, commands call this machine's server with the right protocol."""

import pytest

from oned.cli.credentials import DEFAULT_ENDPOINT
from oned.cli.toolkit.connection import usual_client


@pytest.mark.parametrize(
    ("text", "named", "endpoint"),
    [
        ('API_TLS = [ CERTIFICATE = "/c", KEY = "/k" ]', "", DEFAULT_ENDPOINT),
        ('API_TLS = [ CERTIFICATE = "/c", KEY = "/k" ]', DEFAULT_ENDPOINT, DEFAULT_ENDPOINT),
        ('#API_TLS = [ CERTIFICATE = "/c", KEY = "/k" ]', "", DEFAULT_ENDPOINT),
        ('PORT = 2000\nAPI_TLS = [ CERTIFICATE = "/c", KEY = "/k" ]', "", DEFAULT_ENDPOINT),
        ("API_TLS = [", "", DEFAULT_ENDPOINT),
    ],
)
def test_the_default_follows_oned_conf(tmp_path, monkeypatch, text, named, endpoint):
    (tmp_path / "etc").mkdir()
    (tmp_path / "etc/oned.conf").write_text(text)
    for name, value in {"ONE_LOCATION": tmp_path, "HOME": tmp_path, "ONE_XMLRPC": named}.items():
        monkeypatch.setenv(name, str(value))
    assert usual_client(None, "a:b").endpoint == endpoint
