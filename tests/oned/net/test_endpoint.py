"""Where others reach a server that was not told its endpoint."""

import pytest

from oned.config import load_environment, parse_config
from oned.net.endpoint import located

STATED = "http://192.0.2.10:2633/RPC2"


@pytest.mark.parametrize(
    ("stated", "registered", "host"),
    [
        ("", "http://127.0.0.7:2633/RPC2", "127.0.0.7"),
        ("", "http://203.0.113.9:2633/RPC2", None),  # of a machine that was replaced
        ("", "", None),
        (STATED, "http://127.0.0.7:2633/RPC2", "192.0.2.10"),
    ],
)
def test_endpoint_is_stated_or_registered_or_the_route(stated, registered, host):
    config = parse_config("")
    environment = load_environment(config, {"ONED_SERVER_ENDPOINT": stated})
    found = located(environment, config, registered)
    scheme = "http" if host else "https"
    if host is None:
        host = located(environment, config).server_endpoint.split("/")[2].split(":")[0]
        assert host not in {"127.0.0.7", "203.0.113.9"}
    assert found.server_endpoint == f"{scheme}://{host}:2633/RPC2"
    assert found.server_peer == f"{host}:2635"


def test_server_on_an_ipv6_address_announces_it_in_brackets():
    config = parse_config('LISTEN_ADDRESS = "::1"')
    found = located(load_environment(config, {}), config)
    assert (found.server_endpoint, found.server_peer) == ("https://[::1]:2633/RPC2", "[::1]:2635")
