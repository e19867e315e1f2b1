"""No call within the limits, nor a loop of the leader, holds the event loop for 100 ms."""

import pytest

from oned.console.live import VIEWS
from oned.resources.secgroups.rules import RULES_MAX
from oned.resources.secgroups.shares import BUDGET
from tests.oned.limits.builders import CAPACITY, METHODS
from tests.oned.limits.full_objects import NOT_RUN, SCENARIOS
from tests.oned.limits.metered_server import MILLISECOND
from tests.oned.limits.metered_zone import Zone

TURN_MAX = 100 * MILLISECOND

_EXCUSED = {name for names in NOT_RUN for name in names.split()}


def noun_of(method):
    return method.partition(".")[0]


def test_every_resource_and_view_has_a_scenario():
    nouns = {noun for it in SCENARIOS.values() for noun in it.nouns} | _EXCUSED
    assert {noun_of(it).removesuffix("pool") for it in METHODS} - nouns == set()
    assert {view for it in SCENARIOS.values() for view in it.views} == VIEWS.keys()


@pytest.fixture
def zone(tmp_path):
    made = Zone(tmp_path)
    try:
        made.start()
        yield made
    finally:
        made.stop()


@pytest.mark.integration
@pytest.mark.spread
@pytest.mark.parametrize("name", SCENARIOS)
def test_no_turn_is_long(zone, name):
    run, nouns, views = SCENARIOS[name]
    run(zone)
    zone.finish()
    wanted = {it for it in METHODS if noun_of(it).removesuffix("pool") in nouns}
    wanted |= {f"view {it}" for it in views}
    assert wanted - zone.turns.keys() - _EXCUSED == set()
    longest = sorted(zone.turns.items(), key=lambda item: item[1], reverse=True)
    print(*[f"{subject}: {work // MILLISECOND} ms" for subject, (work, _) in longest[:4]], sep=", ")
    too_long = [f"{subject}: {where}" for subject, (work, where) in longest if work > TURN_MAX]
    assert not too_long, "\n".join(too_long)


@pytest.mark.integration
def test_a_vm_shows_an_error_while_its_host_has_no_room_for_its_rules(zone):
    ports = ",".join(map(str, range(1, 2 * RULES_MAX, 2)))
    rule = f'RULE=[PROTOCOL=TCP, RULE_TYPE=INBOUND, RANGE="{ports}"]'
    closed = "USER_TEMPLATE/ERROR[contains(., 'The NICs are closed')]"
    with zone.unmetered():
        zone.admin("vn.allocate", "NAME=n VN_MAD=fw BRIDGE=br0 AR=[TYPE=ETHER, SIZE=9]", -1)
        for vm in range(BUDGET // (RULES_MAX * 30) + 1):
            groups = [zone("secgroup.allocate", f"NAME={vm}-{it} {rule}") for it in range(30)]
            nic = f'NIC=[NETWORK_ID=0, SECURITY_GROUPS="{",".join(map(str, groups))}"]'
            zone.admin("vm.deploy", zone("vm.allocate", f"{CAPACITY} {nic}", True), 0)
        zone.until("vm", vm, closed)
        for former in range(vm):
            zone.admin("vm.recover", former, 3)
        zone.until("vm", vm, f"not({closed})")
