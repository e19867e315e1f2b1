"""No guest runs without its firewall rules, or keeps outdated ones."""

from proof.mutants.mutant import Edit, Mutant

_AGENT = "oned.agent.network.firewall"
_TEST = "tests/oned/agent/test_rule_sets.py::test"

MUTANTS = (
    Mutant(
        "nic-before-its-rules",
        "A NIC is not created before the host has its rules.",
        (Edit(_AGENT, "missing := filtered - ports.keys()", "missing := set()"),),
        runs=f"{_TEST}_a_nic_waits_for_its_rules",
    ),
    Mutant(
        "late-rule-set-wins",
        "A delayed rule set does not replace a later one.",
        (Edit(_AGENT, 'old["serial"] > query["serial"]', "False"),),
        runs=f"{_TEST}_a_late_rule_set_changes_nothing",
    ),
    Mutant(
        "stray-guest-loses-its-rules",
        "A tap has rules for as long as it exists.",
        (Edit(_AGENT, "if tap not in ports and", "if False and"),),
        runs=f"{_TEST}_a_guest_that_the_zone_forgot_keeps_its_rules",
    ),
    Mutant(
        "changed-groups-not-sent",
        "A guest gets the groups that its NIC has now.",
        (Edit("oned.controller.firewalls", 'before.get("body") == after.get("body")', "before"),),
        runs="firewall-migrating",
    ),
)
