"""Which endpoints a server changes to another protocol."""

import pytest

from oned.config import parse_config
from oned.model.zones import with_scheme
from oned.server.probes.scheme import wanted


@pytest.mark.parametrize(
    ("endpoint", "settings", "scheme"),
    [
        ("http://front:2633/RPC2", "", "https"),
        ("http://nat:12633/RPC2", "", "https"),
        ("http://front:2633/RPC2", "TLS_PROXIES = 192.0.2.1", "https"),
        ("http://proxy:8080/RPC2", "TLS_PROXIES = 192.0.2.1", ""),
        ("http://localhost:2633/RPC2", "", ""),
        ("http://[::1]:2633/RPC2", "", ""),
        ("", "", ""),
    ],
)
def test_an_endpoint_becomes_https_where_plain_http_is_refused(endpoint, settings, scheme):
    assert wanted(endpoint, parse_config(settings)) == scheme


def test_another_scheme_keeps_the_port():
    assert with_scheme("http://[::1]:2633/RPC2", "https") == "https://[::1]:2633/RPC2"
    assert with_scheme("http://front/RPC2", "https") == "https://front:80/RPC2"
