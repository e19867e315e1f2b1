"""Hooks, and the events that trigger them.

``state_events`` and ``call_events`` describe what happened. ``queue`` stores an event for each hook
that subscribes to it, and ``log`` replaces it with the result once the leader has run the command.
"""

from oned.resources.hooks.methods import register

__all__ = ["register"]
