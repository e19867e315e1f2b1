"""Leader hooks: after a change of leadership, move addresses, routes and services.

``runner`` runs the configured hooks in order, and ``health`` judges their failures. ``vip`` and
``kubernetes`` are resident, that is, they run inside the daemon, because starting a process takes
longer than an election. Only Raft decides who leads: a hook cannot make a server step down, and no
server relies on another's hook.
"""
