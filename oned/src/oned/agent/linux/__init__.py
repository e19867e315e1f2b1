"""Implements the agent's host interfaces on a real host, with programs, libvirt and system calls.

Begin reading at ``Linux`` below, which implements ``oned.agent.system.System``, and at
``programs``, which runs commands. A facet is one of the further interfaces in
``oned.agent.facets``. The module of the same name here implements it, and returns the
implementation from its function ``facet``.

No logic about orders belongs here, because the simulator replaces this package and would not test
it.
"""

from __future__ import annotations

import os
import time
from importlib import import_module
from typing import TypeVar, cast

from oned.agent.execution.mounts import Mounts
from oned.agent.linux import disks, files, libvirt, probes
from oned.agent.linux.domains import Domains
from oned.agent.linux.meter import Meter
from oned.agent.system import Facet

T = TypeVar("T")


class Linux:
    def __init__(self, home: str | None = None) -> None:
        self.home = home or os.path.expanduser("~")
        domains = Domains(Mounts(self))
        self.domains = domains.active
        self.halted_domains = domains.halted
        self.describe = probes.Probes(Meter(domains.statistics)).describe
        self.write = files.Reserve(f"{self.home}/.journal-reserve").write

    def facet(self, facet: Facet[T]) -> T:
        """Import the module that implements a facet, and return its implementation."""
        return cast("T", import_module(facet.linux).facet())

    now = staticmethod(time.time)

    try_lock = staticmethod(files.try_lock)
    read = staticmethod(files.read)
    exists = staticmethod(files.exists)
    names = staticmethod(files.names)
    make_directory = staticmethod(files.make_directory)
    sync = staticmethod(files.sync)
    rename = staticmethod(files.rename)
    remove = staticmethod(files.remove)
    real_path = staticmethod(files.real_path)
    real_user_path = staticmethod(files.real_user_path)
    space = staticmethod(files.space)

    copy = staticmethod(disks.copy)
    create_disk = staticmethod(disks.create)
    grow_disk = staticmethod(disks.grow)
    examine = staticmethod(disks.examine)
    fetch = staticmethod(disks.fetch)

    resume_domain = staticmethod(libvirt.resume_domain)
    domains_version = staticmethod(libvirt.domains_version)
    start_domain = staticmethod(libvirt.start_domain)
    signal_domain = staticmethod(libvirt.signal_domain)

    check_storage = staticmethod(probes.check_storage)
