"""The probe of the zone's CA, against a real CA's port."""

import pytest

from lab.processes import free_ports
from oned.base.advice import PACKAGE
from oned.config import load_config, load_environment
from oned.model.observed import Observed
from oned.server.enrolment.authority_probe import Authority
from oned.server.enrolment.calls import Address

pytestmark = [pytest.mark.integration, pytest.mark.timeout(240)]


async def test_a_zone_that_had_a_ca_misses_it_once_all_servers_deny_having_it(zone):
    def start(port):
        config = load_config(zone.first.etc / "oned.conf", variables)
        environment = load_environment(config, variables)
        probe = Authority(config, environment, PACKAGE, observed, lambda: ["server-0", "other"])
        probe.address = Address(probe.address.host, port)
        return probe

    async def found(probe, **peers):
        await probe.step()
        return [finding.name for finding in probe.judge(peers)]

    variables = {**zone.first.variables(), "ONED_SERVER_NAME": "server-0"}
    observed = Observed()
    (closed,) = free_ports(1)
    assert await found(start(closed), other=False) == []  # as with certificates issued by hand

    serving = start(int(zone.place.rpartition(":")[2]))
    assert await found(serving, other=False) == []
    assert observed.authorities == {"server-0"}

    for _ in range(3):  # all stages of a rotation
        zone.first.succeeds("oned", "pki", "rotate")
        zone.first.succeeds("oned", "pki", "renew")
        assert await found(serving, other=False) == []

    restarted = start(closed)
    assert await found(restarted, other=True) == []
    assert observed.authorities == {"other"}
    assert await found(restarted) == []  # The other is down.
    assert await found(restarted, other=False) == ["no_authority"]
    assert observed.authorities == set()
