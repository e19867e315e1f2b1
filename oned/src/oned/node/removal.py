"""Detects that this server was removed from its zone, and remembers that across restarts.

A leader sends nothing to a server that it removes, so the server's own log never says so. It finds
out when a member refuses it as a non-member. That counts only if the member has applied more of the
same history: one that is behind may not have heard of this server yet.

The server counts as removed until it has applied as much as that member had. Only a leader that
has added it again can bring it that far.
"""

from collections.abc import Callable
from contextlib import suppress

import structlog

from oned.base.errors import StorageError
from oned.node.admission import not_a_member
from oned.node.lineage import Lineage
from oned.node.replica import Replica
from oned.node.transport.links import Link
from oned.storage import backup

_log = structlog.get_logger()


class Removal:
    """Whether this server was removed.

    Args:
        name: this server's name.
        changed: called when ``is_removed`` has changed.
    """

    def __init__(
        self, replica: Replica, lineage: Lineage, name: str, changed: Callable[[], None]
    ) -> None:
        self._replica = replica
        self._lineage = lineage
        self._name = name
        self._changed = changed
        # Use a file, because ``raft_state`` is a stored format, which admits no further rows.
        self._path = replica.store.path.with_name(f"{replica.store.path.name}.removed")
        self._index = 0
        self._database = ""
        with suppress(OSError, ValueError):
            index, _, database = self._path.read_text().partition(" ")
            self._index = int(index)
            self._database = database

    @property
    def is_removed(self) -> bool:
        return self._replica.core.applied < self._index and self._database == self._identity()

    def _identity(self) -> str:
        """Return a text that identifies this database by its disk ID and the zone's history.

        It is stored with a removal, which does not apply to a new database or a rebuilt zone.
        """
        return f"{self._replica.store.state.disk} {self._lineage.history}"

    def link_closed(self, link: Link) -> None:
        """If the peer closed ``link`` because this server was removed, mark this server as removed.

        That writes a marker file beside the database, and calls the ``changed`` callback. Only an
        accepted member that has applied more of the log than this server is believed.
        """
        hello = link.hello
        core = self._replica.core
        if self.is_removed or not link.was_closed_for(not_a_member(self._name)):
            return
        if hello is None or hello.holds is None or link.refused or not core.initialised:
            return
        if core.configuration.named(link.name) is None or hello.holds.applied.index <= core.applied:
            return
        self._index, self._database = hello.holds.applied.index, self._identity()
        _log.error(
            "this server was removed from its zone and refuses all calls: stop it, or add it again"
            " with 'onezone server-add'",
            peer=link.name,
        )
        try:
            backup.write_whole(self._path, f"{self._index} {self._database}".encode())
        except StorageError as error:
            _log.warning("the removal cannot be recorded for the next start", error=str(error))
        self._changed()

    def reconcile(self) -> None:
        """Delete the record of a removal that no longer applies, and then call ``changed``."""
        if self._index and not self.is_removed:
            self._index = 0
            with suppress(OSError):
                self._path.unlink()
            _log.info("this server accepts calls again")
            self._changed()
