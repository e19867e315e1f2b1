"""Memory, vCPUs and CPU shares."""

from __future__ import annotations

from decimal import Decimal
from math import ceil

from oned.resources.vms import hardware
from oned.resources.vms.device_xml import add
from oned.resources.vms.domain.builder import Domain

_SHARES = {"1": (1024, 262_144), "2": (100, 10_000)}
"""By version of cgroups: the weight of one CPU, and the highest."""


def build(domain: Domain) -> None:
    vm, root = domain.vm, domain.root
    add(root, "memory", vm.spec.get("MEMORY"), unit="MiB")
    add(root, "vcpu", str(hardware.vcpus(vm)))
    # libvirt refuses shares on a host without the CPU controller.
    if scale := _SHARES.get(domain.host.template.get("CGROUPS_VERSION")):
        per_cpu, most = scale
        shares = ceil(Decimal(vm.spec.get("CPU")) * per_cpu)
        add(domain.node("cputune"), "shares", str(max(2, min(shares, most))))
