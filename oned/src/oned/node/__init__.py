"""Runs the Raft core with its database and peers: one event loop, and one write at a time.

Begin with ``node``, which creates and wires the parts, and ``driver``, which runs them. No part
imports either.

The *core* is the Raft state machine of ``oned.raft``, which does no I/O. In a *driver step*, the
driver gives the core its input, sends its messages and starts its next database write. A *peer
link* is one connection to a peer, and ``Hello`` is its handshake. A *disk ID* is the random
identity of one server's database. A leader adopts a server by assigning it its server ID.

- shared state and scheduling: ``replica``, ``server_status``, ``settings``, ``steps``, ``runtime``
- peers: ``transport``, ``connections``, ``peer_handler``, ``mailbox``, ``sample_channel``,
  ``call_channel``, ``client_channel``
- waiting callers: ``pending_proposals``, ``pending_reads``, ``mirror_wait``
- leadership: ``role_changes``, ``elections``, ``leaderless``, ``fitness``, ``disk_watch``
- membership: ``admission``, ``lineage``, ``address_conflicts``, ``membership``, ``adoption``,
  ``removal``, ``levels``
- the database: ``group_commit``, ``database_jobs``, ``recovery``, ``corruption``, ``digests``,
  ``snapshots``, ``exports``
- observability: ``report``, ``metrics``
"""

from oned.node.metrics import Metrics
from oned.node.node import Node
from oned.node.runtime import Runtime
from oned.node.settings import Observers, Settings

__all__ = ["Metrics", "Node", "Observers", "Runtime", "Settings"]
