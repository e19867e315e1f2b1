"""Chooses the wording of advice that fits the way in which a server is installed.

A server declares its ``Installation`` when it starts. Pure code gets that as an argument, and code
at the edges asks ``here``.
"""

import shlex
from dataclasses import dataclass

KUBERNETES = "kubernetes"
PACKAGE = "package"
"""systemd runs the server from the units of the .deb or the .rpm."""
LOCAL = "local"
"""``oned zone up`` or ``oned demo`` runs all servers on one machine."""


@dataclass(frozen=True, slots=True)
class Installation:
    """How a server is installed, and the names that commands for its zone need.

    Attributes:
        platform: one of this module's constants. It is empty for a server that was started in
            another way, or whose release does not say.
        zone: the name of the OneZone, on Kubernetes.
        namespace: its namespace.
        directory: that of a local zone.
    """

    platform: str = ""
    zone: str = ""
    namespace: str = ""
    directory: str = ""


@dataclass(frozen=True, slots=True)
class Advice:
    """Advice for bare metal, and a variant for each platform on which that would not work.

    A variant may have these placeholders: ``{zone}`` is the OneZone's name, ``{in_namespace}`` is
    kubectl's option for its namespace, ``{directory}`` is that of the local zone, and ``{server}``
    is the server that the advice is about.
    """

    general: str
    kubernetes: str = ""
    package: str = ""
    local: str = ""

    def variant(self, platform: str) -> str:
        """Return the variant for a platform with its placeholders, or "" if there is none."""
        variants = {KUBERNETES: self.kubernetes, PACKAGE: self.package, LOCAL: self.local}
        return variants.get(platform, "")

    def fit(self, installation: Installation, server: str = "SERVER") -> str:
        """Return the text for ``installation``, with commands that can be run as they are."""
        text = self.variant(installation.platform)
        if not text:
            return self.general
        # str.format would stumble over braces in a path or a host's name.
        for placeholder, value in (
            ("{zone}", installation.zone),
            ("{in_namespace}", installation.namespace and f"-n {installation.namespace}"),
            ("{server}", server),
            ("{directory}", shlex.quote(installation.directory)),
        ):
            text = text.replace(placeholder, value)
        return text


SETTINGS = Advice("oned.conf", kubernetes="spec.config")
"""Where a user sets an attribute of oned.conf that has no field of its own in a OneZone."""

RUN_FSCK = Advice(
    "'onedb fsck' on a server",
    kubernetes="'kubectl exec {zone}-0 {in_namespace} -- onedb fsck'",
    local="'onedb fsck --sqlite {directory}/server-0/var/one.db'",
)
"""The command that checks the database, for a message to put after "run"."""

_here = Installation()


def declare(installation: Installation) -> None:
    """Set the installation of this process."""
    global _here  # noqa: PLW0603 - a process is one server, and messages come from every layer
    _here = installation


def here() -> Installation:
    """Return the installation of this process. Most commands have no platform."""
    return _here
