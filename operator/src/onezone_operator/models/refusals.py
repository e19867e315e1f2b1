"""Facts about what Kubernetes has refused, to the operator or to a controller that works for it."""

from dataclasses import dataclass
from datetime import datetime

MESSAGE_MAX = 1024
"""Longest message of one refusal, in characters."""


@dataclass(frozen=True, slots=True)
class RefusedStep:
    """A step of the operator that Kubernetes has refused.

    Attributes:
        message: the step, and Kubernetes' own words.
        holds_servers: the servers' pods need the step, so scaling and rollouts wait for it.
    """

    message: str
    holds_servers: bool = False


@dataclass(frozen=True, slots=True)
class ControllerRefusal:
    """Why a workload has not got its pods, or a Service its address.

    Attributes:
        said: the controller's own words.
        since: when it first said so, if that is known.
    """

    kind: str
    name: str
    said: str
    since: datetime | None = None

    @property
    def message(self) -> str:
        """The object's kind and name with the controller's error, cut to ``MESSAGE_MAX``."""
        return f"{self.kind} {self.name}: {self.said}"[:MESSAGE_MAX]
