"""The orders that run commands in a guest, resize it, and save or restore its memory."""

from __future__ import annotations

from typing import Literal, NamedTuple, TypedDict
from xml.etree import ElementTree as ET

from oned.agent.protocol import CommandStatus, Machine

CheckpointVerb = Literal["save", "restore", "inspect", "adapt", "load", "discard"]

OUTPUT_BYTES = 32 * 1024
"""The limit for each of a command's stdout and stderr, which are stored in the VM."""


class Booted(NamedTuple):
    """The details of a boot: what libvirt has made of the domain. Empty fields are unknown."""

    machine: str = ""
    cpu_mode: str = ""

    @classmethod
    def parse(cls, xml: str) -> Booted:
        """Read the XML of a running or saved domain."""
        try:
            domain = ET.fromstring(xml)  # noqa: S314 (written by libvirt)
        except ET.ParseError:
            return cls()
        return cls(
            "".join(node.get("machine", "") for node in domain.iterfind("os/type")),
            "".join(node.get("mode", "") for node in domain.iterfind("cpu")),
        )


class StartCommand(TypedDict):
    """Start a program with ``stdin`` in base64. The result's details have its ``pid``."""

    action: Literal["exec"]
    machine: Machine
    arguments: list[str]
    stdin: str


class KillCommand(TypedDict):
    """Kill a command unless it has ended. The result's details say whether it was ``killed``."""

    action: Literal["exec-cancel"]
    machine: Machine
    command: CommandStatus


class Ending(TypedDict):
    """A command's result. Output is in base64, cut into pieces that fit into a reply."""

    code: str
    stdout: list[str]
    stderr: list[str]
    is_truncated: bool


class Resize(TypedDict):
    """Set the guest's capacity. A value of 0 stays as it is.

    With ``plugs_memory``, a domain without slots for modules does not fall back on its balloon.
    """

    action: Literal["resize"]
    machine: Machine
    vcpus: int
    memory_mb: int
    shares: int
    plugs_memory: bool


class _CheckpointOptions(TypedDict, total=False):
    former_directory: str
    port: int


class Checkpoint(_CheckpointOptions):
    """Save a guest's memory to a checkpoint, or restore the guest from it.

    ``inspect`` only completes an interrupted save or restore. In the result's details, ``saved``
    says whether the VM has a checkpoint.

    ``adapt`` rewrites a checkpoint from ``former_directory`` for this host and the console's
    ``port`` (0 if unchanged). ``load`` also starts the domain paused, and keeps the checkpoint.
    ``discard`` destroys the domain and deletes the checkpoint.
    """

    action: Literal["checkpoint"]
    verb: CheckpointVerb
    machine: Machine
