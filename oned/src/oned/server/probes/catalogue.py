"""Creates the probes of a server."""

from __future__ import annotations

from typing import Any

from oned.api.server import ApiServer
from oned.config import Config, Environment
from oned.fitness.probe import Probe
from oned.leader_hooks.runner import HookRunner
from oned.node import Node
from oned.server.probes import machine
from oned.server.probes.address import Address


def build(
    node: Node,
    api: ApiServer,  # noqa: ARG001
    hooks: HookRunner,
    config: Config,  # noqa: ARG001
    environment: Environment,
) -> list[Probe[Any]]:
    return [
        machine.Cpu(),
        machine.Disk(environment.var),
        Address(hooks, lambda: node.core.is_leading),
    ]
