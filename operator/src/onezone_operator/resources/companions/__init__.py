"""Describes the companions, which run beside a zone: FireEdge (a web UI) and OneFlow.

Begin with ``base``, the interface that ``fireedge`` and ``oneflow`` implement.
``resources.companion_objects`` builds their Kubernetes objects.
"""

from onezone_operator.resources.companions.base import Companion
from onezone_operator.resources.companions.fireedge import FireEdge
from onezone_operator.resources.companions.oneflow import OneFlow

COMPANIONS: tuple[Companion, ...] = (OneFlow(), FireEdge())
