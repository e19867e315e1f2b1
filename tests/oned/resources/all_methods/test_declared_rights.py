"""What the page of methods says that a caller needs is what a refusal names."""

import pytest

from oned.model.access.callers import Caller
from oned.model.calls.failures import Code, Failure
from tests.oned.resources.support.decisions import METHODS
from tests.oned.resources.support.every_method import arguments, fill

STRANGER = Caller(50, 100, "stranger", "lab", frozenset({100}), umask=0o177)
RESTRICTED = [
    name
    for name in METHODS.names()
    if name.startswith("one.")
    and METHODS.get(name).rights
    and name != "one.zone.allocate"  # which no zone but a federation's master has
]


@pytest.fixture
def filled(known):
    known.fill(lambda: fill(known))
    return known


@pytest.mark.parametrize("name", RESTRICTED)
def test_a_refusal_names_what_is_declared(filled, name):
    method = METHODS.get(name)
    with pytest.raises(Failure) as refused:
        filled(STRANGER, name, *arguments(method))
    assert refused.value.code is Code.AUTHORIZATION
    for right in method.rights:
        assert right in refused.value.text


def test_others_are_for_everybody():
    free = {
        name for name in METHODS.names() if name.startswith("one.") and not METHODS.get(name).rights
    }
    lists = {name for name in free if "pool.info" in name or name.endswith("quota.info")}
    lists |= {f"one.vmpool.{name}" for name in ("accounting", "monitoring", "showback")}
    lists |= {"one.hostpool.monitoring", "one.vmpool.showbacktotals"}
    refused = {
        f"one.zone.{name}" for name in ("replicate", "voterequest", "fedreplicate", "updatedb")
    }
    refused |= {name for name in free if name.startswith("one.market") and name.endswith("db")}
    refused |= {"one.system.sql", "one.system.sqlquery"}
    others = {"one.system.version", "one.system.config", "one.zone.level", "one.user.logout"}
    lists |= {"one.zone.audit", "one.system.find"}
    others |= {f"one.user.{name}" for name in ("enrollfactor", "checkcode", "spendcode")}
    assert free - lists - refused == others
