"""Hosts and clusters: what they hold of each other, and OpenNebula's texts and codes."""

import pytest

from oned.model.calls.failures import Code, Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.clusters import Cluster
from oned.resources.hosts.model import DISABLED, INIT, OFFLINE, Host
from tests.oned.resources.support.decisions import ALICE, ONEADMIN


@pytest.fixture
def host(known):
    return known(ONEADMIN, "one.host.allocate", "node-1", "kvm", "kvm", -1)


def clusters_of(known, host) -> tuple:
    """The cluster that a host names, and those that name the host."""
    cids = [row[0] for row in known.rows("SELECT oid FROM cluster_pool ORDER BY oid")]
    loaded = Host.load(known, host)
    holding = [oid for oid in cids if host in Cluster.load(known, oid).hosts]
    return loaded.cluster_id, loaded.cluster, holding


def test_a_zone_has_a_default_cluster(known):
    assert Cluster.load(known, 0).name == "default"
    assert known(ONEADMIN, "one.cluster.allocate", "first") == 100


def test_a_host_is_in_exactly_one_cluster(known, host):
    assert clusters_of(known, host) == (0, "default", [0])
    cluster = known(ONEADMIN, "one.cluster.allocate", "rack")
    for _ in range(2):
        assert known(ONEADMIN, "one.cluster.addhost", cluster, host) == cluster
        assert clusters_of(known, host) == (cluster, "rack", [cluster])
    known(ONEADMIN, "one.cluster.rename", cluster, "rack-1")
    assert clusters_of(known, host) == (cluster, "rack-1", [cluster])
    with pytest.raises(Failure, match="is not empty, it contains 1 hosts") as refused:
        known(ONEADMIN, "one.cluster.delete", cluster)
    assert refused.value.code is Code.ACTION
    known(ONEADMIN, "one.cluster.delhost", cluster, host)
    assert clusters_of(known, host) == (0, "default", [0])
    known(ONEADMIN, "one.cluster.delete", cluster)
    known(ONEADMIN, "one.host.delete", host)
    assert Cluster.load(known, 0).hosts == set()


@pytest.mark.parametrize(
    ("arguments", "text"),
    [
        (("node-1", "kvm", "kvm", -1), "NAME is already taken by HOST 0."),
        (("-a", "kvm", "kvm", -1), "Invalid HOSTNAME, "),
        (("node-2", "", "kvm", -1), "IM_MAD_NAME cannot be empty."),
        (("node-2", "kvm", "", -1), "VMM_MAD_NAME cannot be empty."),
    ],
)
def test_a_host_that_cannot_be_registered(known, host, arguments, text):
    with pytest.raises(Failure) as refused:
        known(ONEADMIN, "one.host.allocate", *arguments)
    assert refused.value.code is Code.ALLOCATE
    assert refused.value.text.startswith(f"Error allocating a new host. {text}")


def test_states_of_a_host(known, host):
    for status, state in ((1, DISABLED), (0, INIT), (2, OFFLINE), (0, INIT)):
        known(ONEADMIN, "one.host.status", host, status)
        assert Host.load(known, host).state == state
    with pytest.raises(Failure, match="Wrong status code"):
        known(ONEADMIN, "one.host.status", host, 3)


def test_the_drivers_survive_an_update(known, host):
    known(ONEADMIN, "one.host.update", host, TemplateArgument.parse("RESERVED_CPU=100"), 0)
    template = Host.load(known, host).template
    assert (template.get("VM_MAD"), template.get("RESERVED_CPU")) == ("kvm", "100")


def test_users_register_no_hosts(known):
    with pytest.raises(Failure, match="Not authorized to perform CREATE HOST"):
        known(ALICE, "one.host.allocate", "node-1", "kvm", "kvm", -1)
