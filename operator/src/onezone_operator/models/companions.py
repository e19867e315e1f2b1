"""FireEdge and OneFlow, the companions of a zone: parts of a OneZone's spec, and their facts."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Annotated

from pydantic import Field

from onezone_operator.models.base import ConfigValue, Model
from onezone_operator.models.scheduling import Resources


class CompanionSpec(Model):
    """OpenNebula's OneFlow."""

    image: Annotated[str, Field(min_length=1, max_length=512)]
    """An image whose entrypoint starts the program. The chart's allowed.images must list it."""

    settings: Annotated[dict[str, ConfigValue], Field(max_length=64)] = Field(default_factory=dict)
    """Further settings of its file in /etc/one, by name and without a leading colon. The operator
    sets the addresses. A change restarts it."""

    resources: Resources = Field(default_factory=Resources)
    """What each of its pods requests and may use."""


class FireEdgeSpec(CompanionSpec):
    """OpenNebula's FireEdge, the server of Sunstone."""

    replicas: Annotated[int, Field(ge=1, le=16)] = 2
    """Number of pods. Each keeps its own sessions."""


class CompanionsStatus(Model):
    """Where FireEdge and OneFlow are, inside the cluster."""

    fire_edge: str | None = None
    """URL of FireEdge's Service."""
    one_flow: str | None = None
    """URL of OneFlow's Service."""


@dataclass(frozen=True, slots=True)
class ZoneAnswer:
    """What the leader tells the operator for the companions. The plan never sees it.

    Attributes:
        zones: name and ENDPOINT of each zone of the federation, by ID.
        password_sha256: the hash of serveradmin's password.
        password: empty if the zone does not know it.
    """

    zones: Mapping[int, tuple[str, str]]
    password_sha256: str = field(repr=False)
    password: str = field(repr=False)


@dataclass(frozen=True, slots=True)
class ObservedAccess:
    """How companions can log in to the zone.

    Attributes:
        zones: name and ENDPOINT of each zone of the federation, by ID.
        version: changes with serveradmin's password; empty if that is unknown.
        is_written: whether the companions' Secret holds this version.
        problem: why the password is unknown, as a reason and a message.
        needs_user: only a user can solve that problem.
    """

    zones: Mapping[int, tuple[str, str]] = field(default_factory=dict)
    version: str = ""
    is_written: bool = False
    problem: tuple[str, str] | None = None
    needs_user: bool = False


@dataclass(frozen=True, slots=True)
class UnreadyPod:
    """A companion's pod that is not ready, or terminating, and why."""

    name: str
    since: datetime
    trouble: str


@dataclass(frozen=True, slots=True)
class ObservedCompanions:
    """Facts about the companions. Their objects are in ``ObservedZone.objects``.

    Attributes:
        access: None if no leader of an active zone was asked.
        unready: by companion, a pod that keeps it from being ready.
    """

    access: ObservedAccess | None = None
    unready: Mapping[str, UnreadyPod] = field(default_factory=dict)
