"""How ``onezone activate --check`` compares OpenNebula's volumes with its database."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple


class OldVolume(NamedTuple):
    """A disk or an image outside the VMs' directories, as the database has it.

    Attributes:
        user: names the disk or image in messages.
        adopter: the host that is going to adopt it.
        host: the one on which its VM is placed; empty if there is none.
        is_shared: it never changes, so any host may have it open.
        escape: the sentence that says how to go on without it.
        link: where its file in the VM's directory points; empty if that is no link, and None if
            there is no such file.
    """

    name: str
    user: str
    adopter: str
    host: str
    is_shared: bool
    snapshots: Sequence[int]
    escape: str
    link: str | None = None


class Remark(NamedTuple):
    """A finding of the check. With ``is_problem``, it prevents the zone's activation."""

    text: str
    is_problem: bool = True


class Survey(NamedTuple):
    """A backend's part of the check.

    Attributes:
        script: shell commands that only read. Each host runs them, also one without this storage.
        judge: is given the lines that each host has printed. A skipped host has no entry.
    """

    script: str
    judge: Callable[[Sequence[OldVolume], Mapping[str, Sequence[str]]], Iterator[Remark]]
