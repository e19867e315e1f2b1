"""The input and output of the judge's checks."""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from proof.sim.cloud.domain import Domain
from proof.sim.cloud.hypervisor import Hypervisor
from proof.sim.cloud.requests import Requests
from proof.sim.cloud.tables import Tables, Vm

Findings = Iterator[tuple[str, str]]
"""Each rule that does not hold, with what was seen."""


class Evidence(NamedTuple):
    tables: Tables
    hosts: Mapping[str, Hypervisor]
    requests: Mapping[str, Requests]
    hosts_failed: bool = False

    def domains(self) -> Iterator[tuple[Vm, Hypervisor, Domain]]:
        """All domains, including paused ones."""
        for host in self.hosts.values():
            for domain in host.domains.values():
                yield self.tables.vm_in(domain.name), host, domain
