"""Declares the oldest version of each program that OneZone works with.

It is in the agent because every other package may import from here. ``make generate`` copies the
versions into the chart, the agent's installer and the manual, and ``lab.oldest`` runs them.
"""

from __future__ import annotations

from typing import NamedTuple


class Oldest(NamedTuple):
    """A program, its oldest supported version, and a phrase for the manual on who needs it."""

    name: str
    version: tuple[int, ...]
    needed: str

    @property
    def number(self) -> str:
        """The version as text, such as ``1.29``."""
        return ".".join(map(str, self.version))

    def __str__(self) -> str:
        return f"{self.name} {self.number}"


KUBERNETES = Oldest("Kubernetes", (1, 29), "for the operator")
HELM = Oldest("Helm", (3, 14), "for the chart")
SQLITE = Oldest("SQLite", (3, 38), "on servers that were installed with pip")
MARIADB = Oldest("MariaDB", (10, 5), "for the copy in MySQL")
MYSQL = Oldest("MySQL", (8, 0, 17), "instead of MariaDB")
PYTHON = Oldest("Python", (3, 9), "on hosts, storage hosts and backup servers")
UTIL_LINUX = Oldest("util-linux", (2, 33), "on hosts and storage hosts")
LIBVIRT = Oldest("libvirt", (7, 0), "on hosts")
QEMU = Oldest("QEMU", (5, 2), "on hosts")
NFTABLES = Oldest("nftables", (0, 9, 8), "on hosts, for security groups")
DNSMASQ = Oldest("dnsmasq", (2, 85), "on hosts, for gateways")
KEEPALIVED = Oldest("keepalived", (2, 1), "on hosts, for gateways")
RESTIC = Oldest("restic", (0, 14), "on every machine that uses a restic datastore")

ALL = tuple(it for it in tuple(globals().values()) if isinstance(it, Oldest))
