"""Which endpoints a server changes to another protocol."""

import pytest

from oned.config import Config
from oned.config.settings import ApiTlsSettings
from oned.model.zones import with_scheme
from oned.server.probes.scheme import wanted

ONLY, BOTH = ApiTlsSettings(), ApiTlsSettings(allows_http=True)


@pytest.mark.parametrize(
    ("endpoint", "settings", "is_own_host", "scheme"),
    [
        ("http://front:2633/RPC2", {"api_tls": ONLY}, False, "https"),
        ("http://nat:12633/RPC2", {"api_tls": ONLY}, False, "https"),
        ("https://front:2633/RPC2", {"api_tls": BOTH}, False, "http"),
        ("https://front:2633/RPC2", {}, True, "http"),
        # Proxies that end TLS: on another port, another machine, or another address of this one.
        ("https://front/RPC2", {"api_tls": BOTH}, True, ""),
        ("https://front/RPC2", {}, True, ""),
        ("https://proxy:2633/RPC2", {}, False, ""),
        ("https://front:2633/RPC2", {"listen_address": "127.0.0.1"}, True, ""),
        ("", {}, False, ""),
    ],
)
def test_an_endpoint_follows_the_port_unless_a_proxy_may_serve_it(
    endpoint, settings, is_own_host, scheme
):
    assert wanted(endpoint, Config(**settings), is_own_host=is_own_host) == scheme


def test_another_scheme_keeps_the_port():
    assert with_scheme("http://[::1]:2633/RPC2", "https") == "https://[::1]:2633/RPC2"
    assert with_scheme("http://front/RPC2", "https") == "https://front:80/RPC2"
