"""Implements hooks: commands that run after an API call, or when an object changes its state.

A hook's *trigger* names the method or the state. For each matching *hook event*, a *hook job* is
queued in the same Raft entry as the change. The leader runs the command, and replaces the job with
its result. The same events are published to *subscribers*, such as OneFlow.

Begin with ``model``, then read ``queue``.

- ``model``, ``attributes`` and ``methods``: the hook object, its validation and its API
- ``state_events`` and ``call_events`` build the events, and ``bodies`` renders their objects
- ``public`` lists what subscribers may see of them
- ``shared_calls`` passes the events of a federation's master on to the other zones
- ``scripts`` stores the hooks' scripts for all servers
- ``queue`` stores jobs, ``invocation`` builds their command lines, and ``log`` stores results
"""

from oned.resources.hooks.methods import register

__all__ = ["register"]
