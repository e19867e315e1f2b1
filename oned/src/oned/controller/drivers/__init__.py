"""Drivers, which connect to hosts to run orders and queries and to receive monitoring reports.

Begin with ``interface``. The leader's loops depend only on that.

- ``builtin``: creates the drivers
- ``ssh``: runs the agent on real hosts
- ``dummy``: simulates hosts on which everything succeeds
- ``hook_executor``: runs the commands of hooks, on this server or on a host
"""
