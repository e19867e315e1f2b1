"""Checks that this server has the keys and other files that a leader needs.

``one_key`` is the key that encrypts secret attributes. A fault is described by a phrase that
follows the server's name. A notice is reported too, but does not count against the server.
"""

import math
import os
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from oned.base.errors import ConfigError, StorageError
from oned.config import Environment, ldap
from oned.fitness.impairments import KEY, Finding, listed
from oned.model.common import sealing
from oned.model.pools import search
from oned.model.pools.encryption import AttributeCipher
from oned.model.pools.paths import BodyPath
from oned.model.tables import levels
from oned.model.tables.orders import SSH
from oned.net import tls
from oned.net.pki import ssh
from oned.resources.hosts.model import DRIVERS, Host
from oned.server.probes.files import Background, Watched, why_unreadable
from oned.server.probes.repeated import Repeated
from oned.storage import locations
from oned.transactions.services import TransactionServices

HOSTS_SECONDS = 2.0
"""While the SSH key is missing, the interval at which the zone is searched for a real host."""

_VM_MAD = BodyPath(Host.KIND, "VM_MAD")
_HANGS = "cannot read {} in time"


@dataclass(frozen=True, slots=True)
class Facts:
    """What a server lacks, and a keyed fingerprint of its one_key, or "". Only peers see this."""

    failing: tuple[str, ...] = ()
    fingerprint: str = ""


class Keys(Repeated[Facts]):
    """Checks one_key, the SSH key, the LDAP file, the API's certificate and the archives.

    What the zone has encrypted tells which one_key is right. Until there is any, the majority does.
    """

    name = "keys"
    shares = Facts
    impairment = KEY

    def __init__(
        self,
        services: TransactionServices,
        certificates: tls.Certificates | None,
        environment: Environment,
        leads: Callable[[], bool],
        is_readable: Callable[[], bool] = lambda: True,
    ) -> None:
        super().__init__(leads)
        self._is_readable = is_readable
        self._services = services
        self._certificates = certificates
        config = services.config
        self._ssh_key = environment.ssh_directory / ssh.KEY
        self._ldap = Watched(config.ldap_file, _is_ldap_file) if config.uses_ldap() else None
        self._files: Background[tuple[AttributeCipher | None, dict[str, str]]] = Background()
        self._archives: Background[dict[str, str]] = Background()
        self._fingerprint = self._notice = ""
        self._others: dict[str, str] = {}
        services.observed.peer_keys = {}
        self._has_hosts = False
        self._searched_at = -math.inf

    async def check(self) -> Mapping[str, str]:
        """Check the keys, the LDAP file, the API certificate and the archives' locations.

        Return a phrase for each fault, by the fault's name. While the database is unreadable, the
        only fault reported is that reading the files hangs.
        """
        if (from_files := await self._files.result(self._look)) is None:
            return {"": _HANGS.format("its keys")}
        if not self._is_readable():  # the database is an impairment of its own
            return {}
        cipher, faults = from_files
        self._notice = ""
        if "ssh" in faults and not self._needs_ssh():
            del faults["ssh"]
        faults |= {"one_key": self._key_fault(cipher), "api": self._certificate_fault()}
        config = self._services.config
        follows = self._services.is_read_only
        wanted = {"ARCHIVE": config.archive, "STANDBY": config.standby if follows else None}
        if places := {name: archive.location for name, archive in wanted.items() if archive}:
            faults |= await self._archives.result(
                lambda: {name: _archive_fault(name, location) for name, location in places.items()}
            ) or {name: _HANGS.format(f"{name}/LOCATION") for name in places}
        return {name: text for name, text in faults.items() if text}

    def facts(self) -> Facts:
        """Return the names of this server's faults, and its one_key's fingerprint, for its
        peers.
        """
        return Facts(self.failing, self._fingerprint)

    def judge(self, peers: Mapping[str, Facts]) -> Iterator[Finding]:
        """Store the fingerprints of the peers' one_key, and yield at most one finding.

        The finding lists this server's faults or, if there are none, has its current notice.
        """
        self._others = {name: peer.fingerprint for name, peer in peers.items() if peer.fingerprint}
        lacking = {name: "" for name, peer in peers.items() if "one_key" in peer.failing}
        self._services.observed.peer_keys = lacking | self._others
        return self.findings([peer.failing for peer in peers.values()], self._notice)

    def _look(self) -> tuple[AttributeCipher | None, dict[str, str]]:
        """Return the cipher of one_key, or None, and the faults of the SSH key and the LDAP file.

        This reads files, and blocks.
        """
        faults = {}
        if trouble := why_unreadable(self._ssh_key):
            faults["ssh"] = f"cannot log in to hosts: {self._ssh_key} {trouble}"
        if self._ldap is not None and not self._ldap.value():
            faults["ldap"] = "has no valid ldap_auth.conf: 'oned check' there says why"
        return self._services.vault.read(), faults

    def _key_fault(self, cipher: AttributeCipher | None) -> str:
        """Return a phrase if this server's one_key is wrong, or missing though needed; else "".

        ``cipher`` is made from that key, and is None without one. While the zone has nothing
        encrypted, the most common key among the servers counts as right, and a notice is set unless
        a majority has it, or if backups need a key that no server has.

        This also stores the key's fingerprint. If the key fits the zone's data, the server uses it
        from now on.
        """
        reader = self._services.database.reader
        self._fingerprint = own = sealing.fingerprint(cipher) if cipher else ""
        is_in_use = not sealing.is_zones_key(reader, None)
        if cipher is None:
            text = "lacks the file one_key, which encrypts secrets and seals backups"
            if is_in_use or self._others:
                return text
            self._notice = text if levels.of(reader) >= levels.Level.SAFE_DEFAULTS else ""
            return ""
        if not sealing.is_zones_key(reader, cipher):
            return "has another one_key than the zone's attributes are encrypted with"
        self._services.vault.use(cipher)
        differing = [name for name, fingerprint in self._others.items() if fingerprint != own]
        if is_in_use or not differing:
            return ""
        counts = Counter([own, *self._others.values()])
        text = f"has another one_key than {listed(differing)}"
        if counts[own] < max(counts.values()):
            return text
        if counts[own] * 2 <= counts.total():
            self._notice = text
        return ""

    def _needs_ssh(self) -> bool:
        """Return True if the zone has a host that is driven over SSH. Cached for a few seconds."""
        if self.now() - self._searched_at >= HOSTS_SECONDS:
            reader = self._services.database.reader
            self._searched_at = self.now()
            real = [name for name, driver in DRIVERS.items() if driver == SSH]
            self._has_hosts = any(
                any(search.matching(reader, Host, stored, lambda host: host.vm_mad in real))
                for stored in map(_VM_MAD.written, real)
            )
        return self._has_hosts

    def _certificate_fault(self) -> str:
        """Return a phrase if the API certificate has expired or is not valid yet; else "".

        If its files were rejected while another certificate serves, set a notice.
        """
        if self._certificates is None:
            return ""
        report = self._certificates.report()
        if not self._certificates.is_loaded:  # Clients get the peer certificate.
            self._notice = "has refused its API certificate" if report["refused"] else self._notice
            return ""
        now = self._services.sources.shown_time()
        if now >= datetime.fromisoformat(report["not_after"]).timestamp():
            return f"has an API certificate that expired at {report['not_after']}"
        if now < datetime.fromisoformat(report["not_before"]).timestamp():
            return f"has an API certificate that is not valid before {report['not_before']}"
        if report["refused"]:
            self._notice = "has refused its new API certificate, and still uses the one before"
        return ""


def _is_ldap_file(path: Path) -> bool:
    """Return True if the file can be loaded as a valid ldap_auth.conf."""
    try:
        ldap.load(path)
    except ConfigError:
        return False
    return True


def _archive_fault(name: str, location: str) -> str:
    """Return a phrase if an archive's directory or S3 credentials are unusable; else "".

    ``name`` is the setting, ARCHIVE or STANDBY. No bucket is contacted. This blocks.
    """
    try:
        place = locations.place(location)
        if isinstance(place, locations.Bucket):
            place.credential_variables()
            for variable in ("AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CA_BUNDLE"):
                if (file := place.environ.get(variable)) and (why := why_unreadable(Path(file))):
                    return f"cannot use {name}/LOCATION: the file of {variable} {why}"
    except StorageError:
        return f"lacks the AWS_* variables for {name}/LOCATION"
    rights = os.R_OK | os.X_OK | (os.W_OK if name == "ARCHIVE" else 0)
    if isinstance(place, locations.Directory) and not os.access(place.path, rights):
        return f"cannot use the directory of {name}/LOCATION"
    return ""
