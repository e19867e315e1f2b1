"""The configuration that all front-ends of a zone share, and what makes one the same as another.

Only computes: ``serversync`` fetches, writes and restarts.
"""

from __future__ import annotations

import difflib
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import PurePosixPath

from oned import textfiles
from oned.errors import ConfigError
from oned.template import with_attributes

ONED_CONF = "oned.conf"

FILES = {
    ONED_CONF: "opennebula",
    "monitord.conf": "opennebula",
    "az_driver.conf": "opennebula",
    "az_driver.default": "opennebula",
    "ec2_driver.conf": "opennebula",
    "ec2_driver.default": "opennebula",
    "vcenter_driver.default": "opennebula",
    "sched.conf": "opennebula-scheduler",
    "econe.conf": "opennebula-econe",
    "oneflow-server.conf": "opennebula-flow",
    "onegate-server.conf": "opennebula-gate",
    "oneform-server.conf": "opennebula-form",
    "oneks-server.conf": "opennebula-oneks",
    "fireedge-server.conf": "opennebula-fireedge",
}
"""Files below /etc/one, and the service that reads each: of all of OpenNebula's releases."""

FOLDERS = {
    "auth": "opennebula",
    "hm": "opennebula",
    "vmm_exec": "opennebula",
    "schedulers": "opennebula",
    "ec2query_templates": "opennebula-econe",
    "fireedge": "opennebula-fireedge",
}

OWN = ("FEDERATION",)
"""Sections of oned.conf that are about one server."""

OWN_HA = ("RAFT", "RAFT_LEADER_HOOK", "RAFT_FOLLOWER_HOOK")
"""Sections that may differ, for servers with other network cards or another weight."""

_SECRET = re.compile(r"(?i)(\w*(?:passw|secret|token|key)\w*[\"']?\s*[:=]\s*)\S.*")


@dataclass(frozen=True, slots=True)
class File:
    """A file's content and permissions."""

    content: bytes
    mode: int = 0o640


@dataclass(frozen=True, slots=True)
class Change:
    """A file that is to be written.

    Attributes:
        path: below /etc/one.
        old: what is there; None if nothing is.
    """

    path: str
    old: File | None
    new: File

    def difference(self) -> Iterator[str]:
        """Lines of a unified diff, without the values of what is called a password or the like."""
        try:
            old, new = (
                textfiles.decode(file.content).splitlines() if file else []
                for file in (self.old, self.new)
            )
        except textfiles.NotText:
            yield f"{self.path}: binary files differ"
            return
        here = f"{self.path} (here)" if self.old else "/dev/null"
        for line in difflib.unified_diff(old, new, here, self.path, lineterm=""):
            yield _SECRET.sub(r"\1***", line)


def configuration(file: File) -> str:
    """The text of an oned.conf; raises ConfigError if it is not text."""
    try:
        return textfiles.decode(file.content)
    except textfiles.NotText as error:
        raise ConfigError(f"{ONED_CONF} of one of the servers cannot be read: {error}") from None


def service(path: str) -> str | None:
    """The service that reads a file below /etc/one; None if the servers do not share it."""
    folder = PurePosixPath(path).parts[:1]
    return FILES.get(path) or (FOLDERS.get(folder[0]) if folder and path != folder[0] else None)


def changes(
    local: Mapping[str, File], remote: Mapping[str, File], *, keep: Iterable[str] = OWN
) -> list[Change]:
    """What is to be written here so that all is as there, by path.

    What is here alone stays.

    Args:
        local: this server's files, by their path below /etc/one.
        remote: the other one's; those that are not shared are left out.
        keep: sections of oned.conf that stay as they are here.

    Raises:
        TemplateError: an oned.conf does not parse.
    """
    found = []
    for path, file in sorted(remote.items()):
        if service(path) is None:
            continue
        old, new = local.get(path), file
        if path == ONED_CONF and old is not None:
            text = with_attributes(configuration(file), configuration(old), keep)
            new = File(text.encode(), file.mode)
        if old is None or old.content != new.content:
            found.append(Change(path, old, new))
    return found


def services(found: Iterable[Change]) -> list[str]:
    """Who has to be restarted for these changes."""
    return sorted({name for change in found if (name := service(change.path))})
