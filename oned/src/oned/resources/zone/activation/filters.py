"""The survey's check that each host can enforce the security groups of its guests.

The controller puts the host's real rule set into the shell function ``rules``.
"""

from collections.abc import Iterable

from oned.agent.protocol.rulesets import Ruleset
from oned.model.calls.call import Call
from oned.model.calls.slices import Steps
from oned.resources.secgroups import enforcement
from oned.resources.secgroups.compiled import Compiler

_LINUX = """\
if ! sudo -n -l "$(command -v nft)" -f - </dev/null >/dev/null ||
    ! sudo -n -l "$(command -v nft)" -c -f - </dev/null >/dev/null
then echo "missing nft"
elif ! errors=$(rules | sudo -n "$(command -v nft)" -c -f - 2>&1)
then echo "nft $(echo "$errors" | head -n 3 | tr '\\n' ' ' | cut -c1-1000)"
fi
for name in iptables ip6tables; do
    grep -qsx 1 /proc/sys/net/bridge/bridge-nf-call-$name || echo "missing br_netfilter"
done
"""
_SWITCH = 'sudo -n -l "$(command -v ovs-ofctl)" </dev/null >/dev/null || echo "missing ovs-ofctl"\n'


def build(call: Call, hosts: Iterable[int]) -> Steps[dict[int, Ruleset]]:
    """Return the rule set of each of these hosts that has filtered NICs, by the host's ID."""
    compiler = Compiler(call)
    rulesets = {}
    for oid in sorted(set(hosts).intersection(enforcement.hosts(call.reader))):
        rulesets[oid] = (yield from enforcement.build(call, oid, compiler)).ruleset
    return rulesets


def for_nft(ruleset: Ruleset) -> Ruleset:
    """Return a rule set without the ports of Open vSwitch."""
    ports = {tap: port for tap, port in ruleset["ports"].items() if not port.get("is_on_switch")}
    return {**ruleset, "ports": ports}


def script(ruleset: Ruleset | None) -> str:
    """Return the script for a host with this rule set. It prints the errors of nft after "nft"."""
    ports = ruleset["ports"].values() if ruleset else ()
    kinds = {bool(port.get("is_on_switch")) for port in ports}
    return "".join(_SWITCH if is_on_switch else _LINUX for is_on_switch in sorted(kinds))
