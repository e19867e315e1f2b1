"""``oned bootstrap`` and ``join`` without systemd, with two networks and an IPv6 floating IP."""

import os
import re

import pytest

from lab.processes import wait_until
from lab.zonelab.installation import Machine
from lab.zonelab.machines import FLOATING_IPV6, Network, Site

pytestmark = [
    pytest.mark.integration,
    pytest.mark.timeout(240),
    pytest.mark.skipif(os.geteuid() != 0, reason="only root makes network namespaces"),
]


@pytest.fixture
def site():
    made = Site(["a", "b"])
    made.add_ipv6()
    yield made
    made.close()


@pytest.fixture
def machines(tmp_path):
    made = [Machine(tmp_path / name) for name in ("a", "b", "client")]
    yield made
    for machine in made:
        machine.stop()


def test_two_commands_make_a_zone_that_a_client_can_verify(site, machines):
    first, second, client = machines
    address = site.address("a", Network.servers)
    with site.machines["a"].entered():
        said = first.succeeds("oned", "bootstrap", FLOATING_IPV6, "--address", address)
        first.serve("serve")
        first.serve("pki", "serve")
    assert "lacks the package's units" in said
    assert (first.etc / "peers" / "a.crt").exists()
    ((token, place),) = re.findall(r"echo (\S+) \| oned join (\S+)", said)
    (connect,) = re.findall(r"onezone (connect .*)", said)
    client.environment["HOME"] = str(client.home)
    wait_until(lambda: client.run("onezone", *connect.split())[0] == 0, "the floating IP", 60)
    wait_until(lambda: "issuing certificates" in (first.home / "log").read_text(), "the CA", 60)

    with site.machines["b"].entered():
        second.succeeds("oned", "join", place, given=f"{token}\r\n")
        second.serve("serve")
    client.var.rmdir()
    client.var.symlink_to(second.var)  # for its login
    wait_until(lambda: "b: fit" in client.run("onezone", "check")[1], "the second votes", 60)
    shown = client.succeeds("onezone", "show", "0")
    assert f"https://{site.address('b', Network.servers)}:2633/RPC2" in shown
    assert f"https://[{FLOATING_IPV6}]:2633/RPC2" in shown
    assert "$argon2id$" in client.succeeds("oneuser", "show", "0", "--xml")
