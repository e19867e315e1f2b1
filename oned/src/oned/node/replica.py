"""A server's copy of the zone: its database, and the Raft core built from it."""

from oned.node.runtime import Runtime
from oned.node.settings import Settings
from oned.raft.log import Log
from oned.raft.machine import Raft
from oned.raft.types import NO_SERVER, Reign
from oned.storage.store import Store


class Replica:
    """The state that most parts of a node share.

    Attributes:
        store: the database.
        core: replaced by each ``restart``, so do not keep it across an await.
    """

    def __init__(self, store: Store, settings: Settings, runtime: Runtime) -> None:
        self.store = store
        self._settings = settings
        self._runtime = runtime
        self.restart()

    @property
    def reign(self) -> Reign:
        return Reign(self.store.state.disk, self.core.term)

    def restart(self) -> None:
        """Build a new Raft core from the state on disk."""
        store = self.store
        state = self.store.state
        last_index, last_term = store.last()
        log = Log(
            store,
            base_index=state.base_index,
            base_term=state.base_term,
            last_index=last_index,
            last_term=last_term,
            configurations=store.configurations(),
        )
        self.core = Raft(
            server_id=NO_SERVER if self._settings.solo else state.server_id,
            hard_state=state.hard_state,
            log=log,
            applied=state.applied,
            initialised=state.initialised,
            solo=self._settings.solo,
            options=self._settings.options,
            random=self._runtime.random,
            now=self._runtime.now(),
        )
