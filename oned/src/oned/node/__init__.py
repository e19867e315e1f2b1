"""Runs the Raft core with its database and peers: one event loop, and one write at a time.

``node`` creates and wires the parts, and ``driver`` runs them in each step. No part imports either.

- shared state and scheduling: ``replica``, ``server_status``, ``settings``, ``steps``, ``runtime``
- peers: ``transport``, ``connections``, ``peer_handler``, ``mailbox``, ``sample_channel``,
  ``call_channel``
- waiting callers: ``pending_proposals``, ``pending_reads``
- leadership: ``role_changes``, ``elections``, ``leaderless``, ``fitness``
- membership: ``admission``, ``lineage``, ``membership``, ``adoption``, ``removal``, ``levels``
- the database: ``group_commit``, ``database_jobs``, ``recovery``, ``corruption``, ``digests``,
  ``snapshots``, ``exports``
- observability: ``report``, ``metrics``
"""

from oned.node.metrics import Metrics
from oned.node.node import Node
from oned.node.runtime import Runtime
from oned.node.settings import Observers, Settings

__all__ = ["Metrics", "Node", "Observers", "Runtime", "Settings"]
