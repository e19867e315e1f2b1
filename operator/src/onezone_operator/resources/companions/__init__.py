"""Describes FireEdge and OneFlow, the programs that run beside a zone.

``base`` has the interface, and each program a module. ``companion_objects`` builds their objects.
"""

from onezone_operator.resources.companions.base import Companion
from onezone_operator.resources.companions.fireedge import FireEdge
from onezone_operator.resources.companions.oneflow import OneFlow

COMPANIONS: tuple[Companion, ...] = (OneFlow(), FireEdge())
