"""Error messages for an unreachable host, each with the command that fixes the problem."""

from dataclasses import dataclass
from pathlib import Path

from oned.base import advice
from oned.net.pki.ssh import KEY, KNOWN_HOSTS, PUBLIC_KEY

DEFAULT_PORT = 22
DEFAULT_USER = "oneadmin"


@dataclass(frozen=True, slots=True)
class Advice:
    """Messages about one host.

    ``host``, ``port`` and ``user`` are as SSH's ``config`` resolves them, and ``name`` is the
    zone's for the host. ``can_store`` says that there is a zone, which can store host keys.
    """

    directory: Path
    host: str
    port: int = DEFAULT_PORT
    user: str = DEFAULT_USER
    name: str = ""
    can_store: bool = False

    def no_key(self, reason: str) -> str:
        """Return the message for a private key of this server that is missing or unusable."""
        create = f"`ssh-keygen -t ed25519 -N '' -f {self.directory / KEY}`"
        remedy = advice.Advice(
            "Copy it from another server with `onezone serversync SERVER`, or create the zone's"
            f" first one with {create}.",
            kubernetes="Check the Secret {zone}-ssh with `kubectl onezone status {zone}"
            " {in_namespace}`.",
            local=f"Create one with {create}.",
        ).fit(advice.here())
        return f"Cannot use the SSH key {self.directory / KEY}: {reason}. {remedy}"

    def not_resolved(self) -> str:
        """Return the message for a host name that does not resolve."""
        return (
            f"Cannot resolve the name {self.host}. Add it to DNS or /etc/hosts until "
            f"`getent hosts {self.host}` works on every server, or register the host by its IP."
        )

    def no_answer(self, reason: str) -> str:
        """Return the message for a failed connection to the host, which includes ``reason``."""
        return (
            f"Cannot connect to {self.host} at port {self.port}: {reason}. Check that the host is "
            f"up and no firewall blocks the port, and run `systemctl start sshd` there."
        )

    def unknown_host_key(self) -> str:
        return f"The host key of {self.host} is not known. {self._trust('', '')}"

    def changed_host_key(self) -> str:
        entry = self.host if self.port == DEFAULT_PORT else f"'[{self.host}]:{self.port}'"
        remove = f"ssh-keygen -R {entry} -f {self.directory / KNOWN_HOSTS}; "
        return (
            f"The host key of {self.host} has changed or is revoked. Another machine may be posing "
            f"as the host: go on only if you know why it changed. "
            f"{self._trust('--replace ', remove)}"
        )

    def login_refused(self) -> str:
        other_way = advice.Advice(
            f"`ssh-copy-id {self._port}-i {self.directory / PUBLIC_KEY} {self.user}@{self.host}`",
            kubernetes="add the output of `kubectl onezone ssh-key {zone} {in_namespace}` to"
            " that user's authorized_keys",
        ).fit(advice.here())
        return (
            f"{self.host} refuses the login of {self.user}. Run `onehost prepare {self._name}`, or "
            f"{other_way}."
        )

    def _trust(self, option: str, before: str) -> str:
        """Return instructions for adding the host's key, to the zone or else to ``known_hosts``.

        ``option`` is for the former command, and ``before`` is prepended to the latter.
        """
        if self.can_store:
            return f"Run `onehost trust {option}{self._name}`."
        scan = f"ssh-keyscan {self._port}{self.host}"
        append = f"`{before}{scan} >> {self.directory / KNOWN_HOSTS}`"
        return advice.Advice(
            f"Run {append} on every server.",
            kubernetes=f"Run `{scan} | kubectl onezone known-hosts {{zone}} {{in_namespace}}"
            " --add -`.",
            local=f"Run {append}.",
        ).fit(advice.here())

    @property
    def _name(self) -> str:
        return self.name or self.host

    @property
    def _port(self) -> str:
        """The option ``-p PORT`` with a trailing space, or "" for the default port."""
        return "" if self.port == DEFAULT_PORT else f"-p {self.port} "
