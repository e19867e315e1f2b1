"""Runs the Raft core with its database and peers: one event loop, and one write at a time."""

from oned.node.metrics import Metrics
from oned.node.node import Node
from oned.node.runtime import Runtime
from oned.node.settings import Observers, Settings

__all__ = ["Metrics", "Node", "Observers", "Runtime", "Settings"]
