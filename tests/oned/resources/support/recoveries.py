"""Calls ``one.vm.recover`` in tests that go through all of its modes."""

from tests.oned.resources.support.decisions import ONEADMIN

_DELETE_DB = 5
_OFFLINE = 2


def recover(known, mode: int, oid: int = 0) -> None:
    """Recover a VM. For ``--delete-db``, which needs that, first set all hosts offline."""
    for (host,) in known.rows("SELECT oid FROM host_pool") if mode == _DELETE_DB else ():
        known(ONEADMIN, "one.host.status", host, _OFFLINE)
    known(ONEADMIN, "one.vm.recover", oid, mode)
