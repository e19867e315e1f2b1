"""What reaches the files of a gateway's dnsmasq, and when it has to restart."""

import pytest

from oned.agent.errors import Failed
from oned.agent.formats import dnsmasq
from tests.oned.agent.formats.gateway_samples import GUEST, OTHER, gateway, lease


def render(*leases, **changes):
    return dnsmasq.render(gateway(*leases, **changes), "/run/gateway")


@pytest.mark.parametrize("text", ["a\nport=1", "a,b", 'a"', "-a", "x" * 64, "é", "a/b", "#"])
def test_an_invalid_name_or_domain_is_left_out(text):
    assert render(lease(name=text)) == render(lease(name=""))
    assert render(domain=text.replace("\n", "=")) == render(domain="")


@pytest.mark.parametrize("name", ["localhost", "WPAD", "a.b"])
def test_a_guest_cannot_take_a_special_or_foreign_name(name):
    assert not render(lease(name=name))[dnsmasq.NAMES]


def test_the_scope_of_an_address_is_dropped():
    assert render(lease(GUEST, "fd00:1::5%\nport=1")) == render(lease(GUEST, "fd00:1::5"))


@pytest.mark.parametrize("bad", [lease("02:00,ignore"), lease(GUEST, "10.0.0.5,ignore")])
def test_a_bad_address_is_refused(bad):
    with pytest.raises(Failed, match="Gateway 3 has a bad address"):
        render(bad)


def test_only_a_guests_first_address_in_the_subnet_is_offered():
    aliased = lease(GUEST, "10.9.0.5", "10.0.0.1", "10.0.0.5", "10.0.0.9")
    assert render(aliased, lease(OTHER, "10.9.0.6")) == render(lease())


def test_it_asks_only_name_servers_that_are_elsewhere_and_within_reach():
    def asked(**changes):
        own = ["127.0.0.1", "::1", "0.0.0.0", "10.0.0.1", "192.0.2.7", "224.0.0.251", "fe80::1"]
        config = render(name_servers=[*own, "10.0.0.9", "192.0.2.53"], **changes)[dnsmasq.CONFIG]
        return [line[7:] for line in config.splitlines() if line.startswith("server=")]

    assert asked() == ["10.0.0.9", "192.0.2.53"]
    assert asked(outside=None) == ["10.0.0.9"]


def test_only_new_leases_and_names_need_no_restart():
    old = render(lease())
    assert not dnsmasq.needs_restart(old, render(lease(name="db"), lease(OTHER, "10.0.0.6")))
    for new in (render(), render(lease(OTHER)), render(lease(), mtu=1400)):
        assert dnsmasq.needs_restart(old, new)
    assert dnsmasq.needs_restart({}, old)
