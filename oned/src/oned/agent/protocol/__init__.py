"""Defines the messages between a zone's leader and the agent on a host.

An order asks a host to do some work, such as a boot, exactly once, and a query is safe to repeat.
Both return a ``Result``. A *host report* describes the host and its domains.

Begin with ``Order`` and ``Result`` below. ``wire`` has the transport, and the other modules add the
types of one feature each. This is the only part of the agent that ``oned.resources`` imports.

All of it is JSON, and is stored in the zone's tables and in the hosts' journals. During an upgrade,
two versions read it: add optional keys, and never change what a key means.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Literal, TypedDict, Union

from oned.agent.protocol.checks import Check
from oned.agent.protocol.firmware import TpmKeys
from oned.agent.protocol.footprints import Footprints
from oned.agent.protocol.gateways import KeepGateways, Status, SurveyGateways
from oned.agent.protocol.group_locks import Inquiry
from oned.agent.protocol.inventory import Inventory
from oned.agent.protocol.journals import ForgetJournals
from oned.agent.protocol.links import Link, Tags
from oned.agent.protocol.records import Carrier, RecordQuery
from oned.agent.protocol.repositories import Describe, SurveyBackups
from oned.agent.protocol.rulesets import Enforce
from oned.agent.protocol.usage import Usage

LOOPBACK = ("127.0.0.0/8", "::1", "0.0.0.0/32", "::")
"""As ``safe_addresses`` of an ``Origin``, these allow downloads from the host itself."""
PRIVATE = ("10.0.0.0/8", "100.64.0.0/10", "172.16.0.0/12", "192.168.0.0/16", "fc00::/7")
"""As ``safe_addresses``, these allow downloads from a site's internal networks."""

HALTED = "The domain is "
"""Precedes the reason for a halt in a message, so that the leader can clear it when that ends."""

CHECKPOINT = "checkpoint"
"""The file in a VM's directory that holds the memory of a suspended guest."""

TOKEN_FILE = "token.txt"  # noqa: S105 - a file name
"""In the context of an order: the OneGate token, which becomes a file and not a variable."""

CONTEXT_SCRIPT = "context.sh"
"""The file on the context CD that has the variables."""

CONTEXT_FILE = "file."
"""Followed by an image's ID, this names the copy of a context file in a VM's directory."""

SNAPSHOTS_SUFFIX = ".snap"
"""Added to the name of a disk or image file, it names the directory of its snapshots."""

UNSAFE_MOUNT = "is mounted unsafely"
"""In a host's warning about a mount whose options put the disks of VMs at risk."""

STAT_SECONDS = 50
"""A host answers a ``Stat`` within this time, before the leader and its client give up."""


SUCCEEDED = "The zone was restored, and the host obeys the restored zone"
"""How a host's error begins when it rejects a zone that a restored copy has replaced."""


class _Leader(TypedDict, total=False):
    endpoint: str
    """The XML-RPC URL of a restored zone's leader, which the host names to the original."""


class Token(_Leader):
    """The leader token; ``history`` is that of ``oned.model.tables.zone_history``."""

    history: str
    term: int


class _LocationOptions(TypedDict, total=False):
    backend: str
    owner: str


class Location(_LocationOptions):
    """A file on a storage host. Without a ``host`` it is on a mount that every host has.

    With ``backend``, it is a volume of that storage backend, which may add keys of its own: see
    ``disk_types``. ``owner`` is the subject that it belongs to, by default that of the order.
    """

    host: str
    path: str


class _NicOptions(TypedDict, total=False):
    link: Link
    tags: Tags
    is_filtered: bool
    limits: Mapping[str, Mapping[str, int]]


class Nic(_NicOptions):
    """A guest's interface on its host; ``backend`` is a key of ``oned.agent.network.BACKENDS``."""

    backend: str
    bridge: str
    phydev: str
    tap: str
    mac: str


class VmFile(TypedDict):
    """A kernel, an initrd, or with ``name_on_cd`` a context file, in a VM's directory."""

    name: str
    name_on_cd: str
    source: Location


class ContextPath(Location):
    """A file or directory of CONTEXT/FILES, with the limits of its datastore.

    Attributes:
        name: on the context CD.
        refusal: why it must not be read, if the leader already knows.
        is_optional: the VM boots without it.
    """

    name: str
    safe_dirs: list[str]
    restricted_dirs: list[str]
    refusal: str
    is_optional: bool


class _MachineOptions(TypedDict, total=False):
    context_paths: list[ContextPath]
    files: list[VmFile]
    links: list[str]
    storage: str
    epoch: int
    is_stored: bool
    nics: list[Nic]
    state_files: list[str]
    volumes: list[Disk]


class Machine(_MachineOptions):
    """A VM on its host: the directory of its files, and name and UUID of its domain.

    Attributes:
        storage: the name of its system datastore's backend; ``local`` by default.
        state_files: UEFI variables and TPM state in the directory, from the first boot on.
        epoch: grows with each placement of the VM. Shared storage requires it.
        is_stored: it is stopped or undeployed. Only its files are here, and libvirt may not be.
        volumes: its disks that are not in the directory.
        links: the names in its directory that stand for images which it uses in place.
    """

    directory: str
    domain: str
    uuid: str


class _DiskOptions(TypedDict, total=False):
    kind: Literal["copy", "thin", "link"]
    volume: Location
    is_cdrom: bool
    is_thick: bool
    snapshots: list[int]
    source_format: str


class Disk(_DiskOptions):
    """A file in a VM's directory: a copy of ``source`` grown to ``size_mb``, or an empty disk.

    ``filesystem`` is what an empty one is formatted with: ``ext4``, ``swap``, or nothing.
    A ``thin`` disk holds only the changes to its source, and a ``link`` is the source itself.
    With ``volume``, the disk is that volume and has no file.
    ``snapshots`` are those of a persistent source, which are copied with it.
    ``source_format`` is that of its source, if that has another one.
    With ``is_thick``, the file's whole size is allocated when it is created or grown.
    """

    name: str
    source: Location | None
    format: str
    size_mb: int
    filesystem: str


class Bridge(TypedDict):
    """A Linux bridge. One that is missing is created, with ``phydev`` in it if that is given."""

    name: str
    phydev: str


class Prepare(TypedDict):
    """Create a VM's directory and disks. A disk that the VM has already stays as it is."""

    action: Literal["prepare"]
    machine: Machine
    disks: list[Disk]


class InitialVariables(TypedDict):
    """UEFI variables for a VM that has none yet, packed by ``uefi_variables``."""

    packed: str
    is_same_firmware: bool


class _BootOptions(TpmKeys, total=False):
    initial_tpm: str
    uefi_variables: InitialVariables
    validate: bool
    is_paused: bool
    pci_devices: dict[str, list[str]]


class Boot(_BootOptions):
    """Start a transient domain, unless it runs.

    ``context`` has the variables of ``context.sh`` for the CD in the file ``context_disk``; there
    is none when that is empty. They and ``xml`` may be secret.
    ``bridges`` counts only in a stored order whose machine has no ``nics``. Others have it empty.
    ``initial_tpm`` is the encrypted state from a backup, for a TPM that has none yet.
    ``pci_devices`` has the expected vendor, device and class by address.
    """

    action: Literal["boot"]
    machine: Machine
    xml: str
    bridges: list[Bridge]
    context_disk: str
    context: dict[str, str]


class _ControlOptions(TypedDict, total=False):
    wake: bool
    is_patient: bool


class Control(_ControlOptions):
    """Act on a VM.

    shutdown  press the power button; destroy the domain when the order's time is over
    destroy   stop it at once
    reboot    ask the guest to reboot
    reset     press the reset button
    inspect   nothing: like every order it cancels the VM's earlier ones, and says whether it runs
    cleanup   destroy the domain and delete the directory; only in stored orders

    With ``wake``, an inspection also resumes a paused or sleeping domain. With ``is_patient``, a
    shutdown fails when its time is over, and leaves the guest running.
    """

    action: Literal["shutdown", "destroy", "reboot", "reset", "inspect", "cleanup"]
    machine: Machine


class _SaveOptions(TypedDict, total=False):
    formats: dict[str, str]


class Save(_SaveOptions):
    """Copy disks of a VM that is off, by name, back to their persistent images; they stay here."""

    action: Literal["save"]
    machine: Machine
    disks: dict[str, Location]


class Reading(TypedDict, total=False):
    """How to read a user's file.

    Attributes:
        verbatim: it is not a disk, so it is neither unpacked nor checked.
        member: the name of the disk in an archive.
        checksums: of the file as given, in hexadecimal, by hashlib's name for the algorithm.
        bytes_per_second: limits a download.
        progress: a file that gets a line of progress. The agent sets this itself.
    """

    verbatim: bool
    member: str
    checksums: dict[str, str]
    bytes_per_second: int
    progress: str


class _OriginOptions(TypedDict, total=False):
    reading: Reading
    is_upload: bool
    fallback: str
    safe_addresses: list[str]


class Origin(_OriginOptions):
    """A path or an HTTP URL that a user gave, and the datastore's limits for paths.

    A driver may add ``fallback`` for a host that lacks the file: the URL of the leader's copy,
    which works only during this call.

    With ``is_upload``, the path is a staging file that the server chose, and is not checked.

    ``safe_addresses`` are the networks, besides public ones, that a URL may lead to. An order
    without the key allows ``LOOPBACK``.
    """

    path: str
    safe_dirs: list[str]
    restricted_dirs: list[str]


class Import(TypedDict):
    """Create an image at ``path`` from a user's file, which may hold ``size_mb`` at most."""

    action: Literal["import"]
    path: str
    origin: Origin
    size_mb: int


class _CreateOptions(TypedDict, total=False):
    host: str


class Create(_CreateOptions):
    """Create an image in a datastore's ``directory``: a clone, or an empty one.

    With ``host``, the directory is on that storage host, and the clone is sent there.
    """

    action: Literal["create"]
    directory: str
    disk: Disk


class _RemoveOptions(TypedDict, total=False):
    original: Location
    host: str


class Remove(_RemoveOptions):
    """Delete an image, and what an unfinished copy left of it; done when it is missing.

    With ``host``, it is a clone that this host has been sending there.

    That copy may have left its ``original`` active.
    """

    action: Literal["remove"]
    path: str


Work = Mapping[str, Any]
"""One of the types above, or of a module in this package: its ``action`` tells which."""


class Order(Carrier):
    """Work that a host does once, however often it is sent.

    Attributes:
        id: random, so that no restored database repeats it.
        subject: the VM or image, in a form that no restored database gives to another one.
        sequence: grows with each order of a subject, with gaps. A higher one cancels a lower one.
        timeout_seconds: how long the host may work on it.
    """

    id: str
    subject: str
    sequence: int
    timeout_seconds: int
    work: Work


class Stat(TypedDict):
    """Ask for ``size_mb`` of a user's file as a disk."""

    query: Literal["stat"]
    origin: Origin


class _MeasureOptions(TypedDict, total=False):
    vms: list[int]
    backend: str


class Measure(_MeasureOptions):
    """Ask for the ``space`` of a datastore's directory.

    For a shared system datastore, ``vms`` are the zone's VMs. Other directories are ``orphans``.
    With ``backend``, the directory is whatever holds that backend's volumes.
    """

    query: Literal["measure"]
    directory: str


class CommandStatus(TypedDict):
    """Ask for the result of a command in a guest: see ``oned.agent.actions.guest_commands``."""

    query: Literal["command"]
    machine: Machine
    token: str
    pid: int


Query = Union[
    Stat,
    Measure,
    CommandStatus,
    Describe,
    SurveyBackups,
    ForgetJournals,
    Enforce,
    KeepGateways,
    SurveyGateways,
    Inquiry,
    Footprints,
    Check,
    RecordQuery,
]
"""Safe to repeat, and in no journal.

Only ``Enforce``, ``KeepGateways``, ``Inquiry``, ``WriteRecords``, ``RosterQuery`` and
``ForgetJournals`` write.
"""


class Space(TypedDict):
    total_mb: int
    used_mb: int
    free_mb: int


class _Outcome(TypedDict):
    outcome: Literal["done", "failed", "unknown", "cancelled"]


class Result(_Outcome, total=False):
    """The final result of an order or a query. None of its work is still running.

    Attributes:
        outcome: ``unknown`` when neither journal nor inspection tell whether it was done;
            ``cancelled`` when the host has a later order of the subject.
        message: why it is not done; no secrets.
        is_busy: the leader did not send a query, because too many wait for the host.
        warning: a line for the VM's log, even though the order is done.
        running: whether the VM's domain exists now. In each result about a VM that is not
            ``cancelled``: a host that cannot tell gives no result until it can.
        format: of an image: ``raw`` or ``qcow2``.
        size_mb: of an image, as its guest sees it.
        details: further results, of a type that the action's module declares.
    """

    message: str
    is_busy: bool
    warning: str
    running: bool
    format: str
    size_mb: int
    space: Space
    orphans: list[str]
    details: dict[str, Any]


class _ReportOptions(TypedDict, total=False):
    halted: dict[str, str]
    shared: list[str]
    usage: Usage
    boot_id: str
    inventory: Inventory
    addresses: list[str]
    ruleset: int
    gateways: dict[str, Status]


class Report(_ReportOptions):
    """A host's monitoring report: its capacity, domains and problems.

    Attributes:
        total_cpu: in hundredths of a core, as ``used_cpu``.
        space: of the directory of its datastores.
        attributes: for its template: ``ARCH``, ``HOSTNAME``, ``MODELNAME``, ``BRIDGES`` …
        domains: their UUIDs by name; None when libvirt does not answer.
        halted: for each paused, sleeping or crashed domain, by name: the reason and the remedy.
        directories: those of VMs, and those that were moved aside, as ``<datastore>/<name>``.
        shared: the directories of its domains on shared storage. They are not in ``directories``.
        boot_id: changes with each boot of the host.
        addresses: its IP addresses of global scope.
        ruleset: the serial of the firewall's rule set, if the agent keeps one loaded.
        gateways: those that it has, by ID. A change of a role causes a report.
        usage: in the periodic reports, not in those about a change.
        problems: why it cannot run VMs, each with the command that fixes it.
        warnings: the same for what only some VMs need.
    """

    total_cpu: int
    used_cpu: int
    total_memory_kb: int
    used_memory_kb: int
    space: Space
    attributes: dict[str, str]
    domains: dict[str, str] | None
    directories: list[str]
    problems: list[str]
    warnings: list[str]
