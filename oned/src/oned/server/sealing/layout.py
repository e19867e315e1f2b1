"""Maps the names of the files in a sealed (encrypted) backup to the paths of a machine.

A name, such as ``etc/oned.conf`` or ``ssh/config``, begins with a key of ``Layout.folders``.
"""

import os
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from oned.base.errors import ConfigError
from oned.config import Config, Environment, ldap

SETTINGS = "etc/oned.conf"
VARIABLES = "etc/oned.env"
LOGIN = "credentials/one_auth"
ZONE_KEY = "credentials/one_key"
TRUSTED = "peers/ca.crt"
AUTHORITY = "ca/ca.crt"
AUTHORITY_KEY = "ca/ca.key"

_FILE_VARIABLES = ("AWS_CA_BUNDLE", "SSL_CERT_FILE")


@dataclass(frozen=True, slots=True)
class Layout:
    """Where one server keeps its files."""

    config: Config
    environment: Environment

    @property
    def etc(self) -> Path:
        """The directory of oned.conf."""
        return self.config.path.parent

    @property
    def folders(self) -> dict[str, Path]:
        """The directory for each first part of a name."""
        return {
            "ca": self.etc / "ca",
            "peers": self.config.peer.directory,
            "credentials": self.environment.var / ".one",
            "ssh": self.environment.ssh_directory,
            "hooks": self.environment.var / "remotes" / "hooks",
            "etc": self.etc,
            "named": Path("/"),
        }

    def path(self, name: str) -> Path | None:
        """Return the local path of the backup's file ``name``.

        Returns None for a name outside a server's folders, such as a file of the Kubernetes
        operator.
        """
        special = {
            SETTINGS: self.config.path,
            LOGIN: self.environment.auth_file,
            ZONE_KEY: self.environment.key_file,
        }
        first, _, rest = name.partition("/")
        folder = self.folders.get(first)
        return special.get(name) or (folder / rest if folder and rest else None)

    def name(self, path: Path) -> str:
        """Return the name under which a backup stores the file at ``path``."""
        path = Path(os.path.normpath(path.absolute()))
        return next(
            f"{first}/{path.relative_to(folder)}"
            for first, folder in self.folders.items()
            if path.is_relative_to(folder)
        )

    def named_files(self, variables: Mapping[str, str]) -> Iterator[Path]:
        """Yield the absolute paths of files named in oned.conf, the LDAP file and ``variables``.

        These are certificates, secrets and leader hooks. ``variables`` are those of oned.env.
        """
        config = self.config
        tls = config.api_tls
        names: list[Path | str | None] = [
            *(tls.certificate, tls.key, tls.authority),
            config.database.password_file,
            config.database.ca_file,
            config.oidc.client_secret_file,
            config.oidc.ca_file,
            config.cloud_metrics.token_file,
            *(hook.command for hook in (config.leader_hook, config.follower_hook) if hook),
            *map(variables.get, _FILE_VARIABLES),
        ]
        if config.uses_ldap():
            names.append(config.ldap_file)
            with suppress(ConfigError):  # The server reports an invalid file.
                directories = ldap.load(config.ldap_file)
                for servers in (*directories.order, *directories.by_pattern.values()):
                    names += [server.tls.tls_options.ca_file for server in servers if server.tls]
        return (Path(name) for name in names if name and Path(name).is_absolute())

    def server_certificates(self) -> list[Path]:
        """Return the peer certificates on this machine, whatever server they are for."""
        others = {self.path(TRUSTED), *self.named_files({})}
        return sorted(set(self.folders["peers"].glob("*.crt")) - others)

    def owner(self) -> tuple[int, int]:
        """Return the IDs of the server's user and group: those of its state directory.

        If that is missing or inaccessible, return the IDs of this process.
        """
        try:
            status = self.environment.var.stat()
        except OSError:
            return os.geteuid(), os.getegid()
        return status.st_uid, status.st_gid
