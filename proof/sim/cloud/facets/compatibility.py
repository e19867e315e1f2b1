"""Whether a simulated host can run a domain."""

from oned.agent.facets.compatibility import Compatibility
from oned.agent.protocol.migration import Candidate
from proof.sim.cloud.system import SimSystem


class _Compatibility:
    async def objection(self, uuid: str, candidate: Candidate) -> str:  # noqa: ARG002
        """Simulated hosts are all alike. Their starts fail without warning."""
        return ""


def facet(_system: SimSystem) -> Compatibility:
    return _Compatibility()
