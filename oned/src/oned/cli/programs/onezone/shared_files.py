"""Plans how to copy the shared configuration from one front-end of a zone to another.

There is no I/O here: ``serversync`` fetches, writes and restarts.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import PurePosixPath
lazy import difflib

from oned.base import textfiles
from oned.base.errors import ConfigError
lazy from oned.template import with_attributes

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
    "oneflow-server.env": "opennebula-flow",
    "onegate-server.conf": "opennebula-gate",
    "oneform-server.conf": "opennebula-form",
    "oneks-server.conf": "opennebula-ks",
    "fireedge-server.conf": "opennebula-fireedge",
    "fireedge-server.env": "opennebula-fireedge",
}
"""Files below /etc/one in any version of OpenNebula, and the service that reads each."""

FOLDERS = {
    "auth": "opennebula",
    "hm": "opennebula",
    "vmm_exec": "opennebula",
    "schedulers": "opennebula",
    "ec2query_templates": "opennebula-econe",
    "fireedge": "opennebula-fireedge",
}

SERVICE_KEYS = {
    "sunstone_auth": "opennebula-fireedge",
    "fireedge_key": "opennebula-fireedge",
    "oneflow_auth": "opennebula-flow",
}
"""Files in /var/lib/one/.one, and the service that reads each."""

KEY_MODE = 0o600

OWN = ("FEDERATION",)
"""The sections of oned.conf that are specific to one server."""

OWN_HA = ("RAFT", "RAFT_LEADER_HOOK", "RAFT_FOLLOWER_HOOK")
"""Sections that may differ too, for example on servers with other network interfaces."""

_SECRET = re.compile(r"(?i)(\w*(?:passw|secret|token|key)\w*[\"']?\s*[:=]\s*)\S.*")


@dataclass(frozen=True, slots=True)
class File:
    """A file's content and permissions."""

    content: bytes
    mode: int = 0o640


@dataclass(frozen=True, slots=True)
class Change:
    """A file to write.

    Attributes:
        path: below /etc/one.
        old: the current file; None if there is none.
    """

    path: str
    old: File | None
    new: File

    def difference(self) -> Iterator[str]:
        """Yield a unified diff, with the values of passwords and similar settings masked.

        For a binary file, only a line that says so is yielded.
        """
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
    """Decode an oned.conf, or raise ``ConfigError`` if it is not text."""
    try:
        return textfiles.decode(file.content)
    except textfiles.NotText as error:
        raise ConfigError(f"{ONED_CONF} of one of the servers cannot be read: {error}") from None


def service(path: str) -> str | None:
    """Return the service that reads a file below /etc/one; None if servers do not share the
    file.
    """
    folder = PurePosixPath(path).parts[:1]
    return FILES.get(path) or (FOLDERS.get(folder[0]) if folder and path != folder[0] else None)


def changes(
    local: Mapping[str, File], remote: Mapping[str, File], *, keep: Iterable[str] = OWN
) -> list[Change]:
    """Return the files to write so that this server matches the other one, ordered by path.

    Files that exist only here are kept.

    Args:
        local: this server's files, by their path below /etc/one.
        remote: the other one's; those that are not shared are left out.
        keep: sections of oned.conf that stay as they are here.

    Raises:
        TemplateError: an oned.conf does not parse.
    """
    planned = []
    for path, file in sorted(remote.items()):
        if service(path) is None:
            continue
        old = local.get(path)
        new = file
        if path == ONED_CONF and old is not None:
            text = with_attributes(configuration(file), configuration(old), keep)
            new = File(text.encode(), file.mode)
        if old is None or old.content != new.content:
            planned.append(Change(path, old, new))
    return planned


def services(found: Iterable[Change]) -> list[str]:
    """Return the services that these changes require restarting."""
    names = (service(change.path) or SERVICE_KEYS.get(change.path) for change in found)
    return sorted(set(filter(None, names)))
