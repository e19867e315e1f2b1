"""The interface of a companion: what distinguishes one program from the other."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, ClassVar

from onezone_operator import naming
from onezone_operator.models.companions import CompanionSpec
from onezone_operator.models.networkpolicy import NetworkPeer
from onezone_operator.models.observed import ObjectKey
from onezone_operator.models.onezone import OneZone

Json = dict[str, Any]


@dataclass(frozen=True, slots=True)
class Link:
    """What connects companions to their zone.

    Attributes:
        zone_id: the zone's ID in the API.
        zones: name and ENDPOINT of each zone of the federation, by ID.
        term: the leader's Raft term.
        address: the cluster IP of ``inner_service``.
        credentials: changes with the password and the trusted CAs.
    """

    zone_id: int
    zones: Mapping[int, tuple[str, str]]
    term: int
    address: str
    credentials: str


def inner_service(zone: OneZone) -> str:
    """The Service with the API and the events. One that leaves the cluster has no events."""
    if zone.spec.endpoint.type == "ClusterIP":
        return naming.leader_service_name(zone.name)
    return naming.any_service_name(zone.name)


def events_url(zone: OneZone) -> str:
    return f"tcp://{inner_service(zone)}.{zone.namespace}.svc:{naming.EVENTS_PORT}"


class Companion(ABC):
    """A program of OpenNebula that the operator runs beside a zone."""

    name: ClassVar[str]
    """In labels and in the names of its objects."""
    title: ClassVar[str]
    field: ClassVar[str]
    """Its field of the spec."""
    kind: ClassVar[str]
    """Of its workload."""
    port: ClassVar[int]
    settings_file: ClassVar[str]
    """In /etc/one."""
    keys: ClassVar[tuple[str, ...]]
    """Its files in /var/lib/one/.one."""
    authority_variable: ClassVar[str]
    """The variable that names the CAs of the API's certificate."""
    calls: ClassVar[tuple[str, ...]] = ()
    """The names of the companions that it connects to."""
    other_files: ClassVar[Mapping[str, str]] = {}
    """Text by path."""

    @abstractmethod
    def spec(self, zone: OneZone) -> CompanionSpec | None:
        """Its part of the spec; None if the zone does not ask for it."""

    @abstractmethod
    def api_url(self, zone: OneZone, link: Link) -> str:
        """The URL that it calls."""

    @abstractmethod
    def own_settings(self, zone: OneZone, link: Link) -> Json:
        """The settings that the operator decides."""

    @abstractmethod
    def render(self, settings: Json) -> str:
        """The text of its settings file."""

    @abstractmethod
    def workload(self, zone: OneZone) -> Json:
        """The spec of its workload, without selector and template."""

    @abstractmethod
    def restarts_with(self, link: Link) -> object:
        """Return the facts whose change requires a restart of the companion."""

    def find_problem(self, zone: OneZone, link: Link) -> str:  # noqa: ARG002
        """Why it cannot use ``api_url``, and what to do; empty if it can."""
        return ""

    def pod(self, zone: OneZone, link: Link) -> Json:  # noqa: ARG002
        """Further fields of its pod's spec."""
        return {}

    def service(self) -> tuple[Json, dict[str, str]]:
        """Further fields of its Service's spec, and annotations."""
        return {}, {}

    def visitors(self, zone: OneZone) -> list[NetworkPeer]:  # noqa: ARG002
        """Who may reach it in addition to the API's clients."""
        return []

    def outside_ports(self, zone: OneZone) -> tuple[int, ...]:  # noqa: ARG002
        """TCP ports that it connects to outside the zone."""
        return ()

    def object_name(self, zone: OneZone) -> str:
        return naming.companion_name(zone.name, self.name)

    def url(self, zone: OneZone) -> str:
        return f"http://{self.object_name(zone)}.{zone.namespace}.svc:{self.port}"

    def object_keys(self, zone: OneZone) -> tuple[ObjectKey, ...]:
        """All objects that it may have, in the order in which they are deleted."""
        kinds = (self.kind, "Service", "ConfigMap", "NetworkPolicy")
        return tuple((kind, self.object_name(zone)) for kind in kinds)
