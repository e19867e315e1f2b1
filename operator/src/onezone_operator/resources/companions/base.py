"""The interface of a companion: FireEdge or OneFlow, which the operator runs beside a zone.

A ``Link`` has what a companion must know about its zone, such as IDs, endpoints and the Raft term.
"""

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
    """Return the name of the Service through which companions reach both the API and events.

    That is the leader Service, unless it is exposed outside the cluster and so has no events.
    """
    if zone.spec.endpoint.type == "ClusterIP":
        return naming.leader_service_name(zone.name)
    return naming.any_service_name(zone.name)


def events_url(zone: OneZone) -> str:
    """Return the ZeroMQ URL at which companions subscribe to the zone's events."""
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
        """Return the companion's part of the zone's spec, or None if it is not enabled."""

    @abstractmethod
    def api_url(self, zone: OneZone, link: Link) -> str:
        """Return the URL of the zone's XML-RPC API that the companion calls."""

    @abstractmethod
    def own_settings(self, zone: OneZone, link: Link) -> Json:
        """Return the settings that the operator sets, which override the user's."""

    @abstractmethod
    def render(self, settings: Json) -> str:
        """Return the text of the companion's settings file."""

    @abstractmethod
    def workload(self, zone: OneZone) -> Json:
        """Return the spec of the Deployment or StatefulSet, without selector and template."""

    @abstractmethod
    def restarts_with(self, link: Link) -> object:
        """Return the values in ``link`` whose change must restart the companion.

        Their hash goes into its pod template.
        """

    def find_problem(self, zone: OneZone, link: Link) -> str:  # noqa: ARG002
        """Return why the companion cannot use ``api_url`` and how to fix that, or "" if it can."""
        return ""

    def environment(self, zone: OneZone, link: Link) -> dict[str, str]:  # noqa: ARG002
        """Return additional environment variables for the companion's container."""
        return {}

    def pod(self, zone: OneZone, link: Link) -> Json:  # noqa: ARG002
        """Return additional fields for the companion's pod spec."""
        return {}

    def service(self) -> tuple[Json, dict[str, str]]:
        """Return (additional spec fields, annotations) for the companion's Service."""
        return {}, {}

    def visitors(self, zone: OneZone) -> list[NetworkPeer]:  # noqa: ARG002
        """Return the NetworkPolicy peers that may reach the companion besides the API's clients."""
        return []

    def outside_ports(self, zone: OneZone) -> tuple[int, ...]:  # noqa: ARG002
        """Return the TCP ports that the companion connects to outside the zone."""
        return ()

    def object_name(self, zone: OneZone) -> str:
        """Return the name that all of the companion's Kubernetes objects have."""
        return naming.companion_name(zone.name, self.name)

    def url(self, zone: OneZone) -> str:
        """Return the URL of the companion's Service inside the cluster."""
        return f"http://{self.object_name(zone)}.{zone.namespace}.svc:{self.port}"

    def object_keys(self, zone: OneZone) -> tuple[ObjectKey, ...]:
        """Return the kind and name of each object that the companion may have, in deletion
        order.
        """
        kinds = (self.kind, "Service", "ConfigMap", "NetworkPolicy")
        return tuple((kind, self.object_name(zone)) for kind in kinds)
