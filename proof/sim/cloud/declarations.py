"""The types with which the modules in ``operations`` describe calls and cases of the sweep."""

from collections.abc import Callable
from typing import NamedTuple

from proof.sim.cloud.tables import Tables, Vm

BOOT_FAILURES = tuple(f"BOOT{it}_FAILURE" for it in ("", "_MIGRATE", "_UNDEPLOY", "_STOPPED"))

LOCAL, SHARED = STORAGES = ("local", "shared")
MIXED = "mixed"
"""The first system datastore is local. The second, and the images, are shared."""
CEPH = "ceph"
THICK, THIN, LVM = ON_SAN = ("lvm-thick", "lvm-thin", "lvm")
"""The first two have the TM_MAD fs_lvm_ssh."""
OS_IMAGE, PERSISTENT_IMAGE = 0, 1


class Verb(NamedTuple):
    """A call for a VM, and what its user expects. Nothing here comes from the servers' code.

    Attributes:
        states: those in which random users mostly choose it.
        goal: the state that it asks for; empty if it asks for no change of state.
        method: with the VM's id and ``arguments``. Without it, the verb is one of one.vm.action.
        boots: it may start the guest once more.
        effect: compares the VM before and after it.
        needs_healthy_hosts: a host's failure may abort it.
    """

    states: tuple[str, ...] = ()
    goal: str = ""
    method: str = ""
    arguments: Callable[[Tables, Vm], tuple[object, ...]] = lambda _tables, _vm: ()
    boots: bool = False
    effect: Callable[[Vm, Vm], bool] = lambda _before, _after: True
    needs_healthy_hosts: bool = False
    needs_admin: bool = False


class Case(NamedTuple):
    """Two ``scripts`` for one VM.

    Attributes:
        before: each word comes to rest without faults.
        calls: the words follow closely, and are swept.
        faults: those of ``sweep_faults.OPTIONAL`` to inject besides the common ones.
        sweeps_journal: on local storage, inject every fault within each write of the journal.
            Otherwise the faults take turns there, since all actions share that code.
    """

    before: str
    calls: str
    faults: tuple[str, ...] = ()
    storages: tuple[str, ...] = STORAGES
    sweeps_journal: bool = False
