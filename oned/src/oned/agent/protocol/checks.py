"""The query ``check``: what the zone will ask of a host, and what the host finds.

A finding is one line. If a command fixes the problem, the line ends with that command. Findings
name networks and datastores by their IDs, since tenants may choose the names.
"""

from __future__ import annotations

from typing import Any, Literal, TypedDict

from oned.agent.protocol.links import Uplink


class NetworkNeed(TypedDict):
    """How the NICs of a network are connected. ``backend`` is its VN_MAD.

    Attributes:
        is_named: somebody chose the bridge's name, so it is probably meant to exist.
        guest_mtu: the largest packet that its guests send.
    """

    id: int
    backend: str
    bridge: str
    is_named: bool
    uplink: Uplink | None
    mtu: int
    guest_mtu: int
    is_filtered: bool


class DatastoreNeed(TypedDict):
    """What a host uses of a datastore.

    Attributes:
        directory: where it writes files; empty if it writes none.
        place: the ``Measure`` of the datastore, if the host has to reach its volumes.
        programs: further ones that it runs.
    """

    id: int
    directory: str
    place: dict[str, Any] | None
    programs: list[str]


class Visit(TypedDict):
    """Reach a host as a migration does: at its MIGRATION_ADDRESS, or "" for its name."""

    host: str
    address: str


class FenceDevice(TypedDict):
    """A fence agent and its options, which may include a password."""

    agent: str
    options: dict[str, str]


class Trial(TypedDict):
    """A domain that libvirt must accept, and with ``validate`` its schema too. It is not started.

    ``name`` completes "VMs with".
    """

    name: str
    xml: str
    validate: bool


class Subjects(TypedDict, total=False):
    """What to check. Nothing outlasts the query.

    Attributes:
        role: its VM_MAD, or ``storage`` for a host that runs no VMs.
        location: the directory of its datastores.
        domains: those to try. If the first fails, the others are left out.
        logins: the hosts that it has to log in to, each with the purpose.
        fence_agents: those that it runs for other hosts.
        stamps: the ``Measure`` of each shared datastore to identify.
        fence: ask this device for its power status.
    """

    role: str
    location: str
    datastores: list[DatastoreNeed]
    networks: list[NetworkNeed]
    domains: list[Trial]
    logins: dict[str, str]
    fence_agents: list[str]
    stamps: list[dict[str, Any]]
    visit: Visit
    fence: FenceDevice


class Check(Subjects):
    query: Literal["check"]


class Stamp(TypedDict):
    """Tells whether two hosts have the same storage, without a write.

    Attributes:
        number: the same on all hosts that share it, and 0 if it is missing. It may grow, as the
            time of a directory's last change does.
        is_mounted: it is on a network file system or a mount of its own, or marked as shared.
    """

    number: int
    is_mounted: bool


class Identity(TypedDict):
    """What a migration compares between two hosts.

    Attributes:
        qemu: its major and minor version.
        confinement: libvirt's security model, such as ``apparmor``; empty if there is none.
    """

    uuid: str
    hostname: str
    qemu: list[int]
    confinement: str


class _CheckedOptions(TypedDict, total=False):
    identity: Identity
    firmware: dict[str, list[str]]
    is_on: bool
    lacks_fence_agent: bool
    unmounted: list[str]


class Checked(_CheckedOptions):
    """The ``details`` of the result.

    Attributes:
        skipped: what could not be checked, and why.
        began: by the host's clock, in seconds since the epoch, as ``ended``.
        stamps: by the ``directory`` of their ``Measure``.
        has_new_groups: its user has joined a group since the agent started.
        firmware: the machine families of each UEFI firmware, as in UEFI_MACHINES.
        unmounted: the directories that a finding reports as not mounted.
        lacks_fence_agent: the fence device was not asked, because its program is missing.
        is_on: the fence device's answer.
    """

    findings: list[str]
    skipped: list[str]
    began: float
    ended: float
    has_new_groups: bool
    stamps: dict[str, Stamp]
