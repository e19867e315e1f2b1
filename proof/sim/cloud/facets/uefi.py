"""Simulated guests have no firmware."""

from collections.abc import Sequence

from oned.agent.facets.uefi import Stray, Uefi
from proof.sim.cloud.system import SimSystem


class _Uefi:
    async def for_libvirt(self, xml: str) -> str:
        return xml

    async def variables_template(self, xml: str) -> str:  # noqa: ARG002
        return ""

    async def strays(self, notes: str) -> dict[str, Stray]:  # noqa: ARG002
        return {}

    async def update(self, copy: str, source: str) -> None:
        raise AssertionError(f"{source} is copied to {copy}, although there are no strays")

    async def newest(self, paths: Sequence[str]) -> str:  # noqa: ARG002
        return ""


def facet(_system: SimSystem) -> Uefi:
    return _Uefi()
