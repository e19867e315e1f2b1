"""What Open vSwitch on a simulated host knows of filters. It carries no packets."""

from dataclasses import dataclass, field

from oned.agent.protocol.rulesets import Port


@dataclass
class Switch:
    """Its database outlasts a restart, and its flows do not.

    Attributes:
        reserved: the bridge of each port that was added ahead of its tap.
        patched: the bridge of each tap that passes only what its flows allow.
        flows: the rules of those taps, by bridge.
    """

    reserved: dict[str, str] = field(default_factory=dict)
    patched: dict[str, str] = field(default_factory=dict)
    flows: dict[str, dict[str, Port]] = field(default_factory=dict)
    restarts: int = 0

    def restart(self) -> None:
        self.restarts += bool(self.flows)
        self.flows.clear()

    def port(self, tap: str) -> Port | None:
        return self.flows.get(self.patched.get(tap, ""), {}).get(tap)
