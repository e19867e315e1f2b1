"""Simulated guests have no firmware."""

from __future__ import annotations

from oned.agent.facets.uefi import Uefi
from proof.sim.cloud.system import SimSystem


class _Uefi:
    async def for_libvirt(self, xml: str) -> str:
        return xml

    async def variables_template(self, xml: str) -> str:  # noqa: ARG002
        return ""


def facet(_system: SimSystem) -> Uefi:
    return _Uefi()
