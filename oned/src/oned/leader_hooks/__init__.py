"""Leader hooks: after a change of leadership, move addresses, routes and services.

A server runs RAFT_LEADER_HOOK when it becomes the leader, and RAFT_FOLLOWER_HOOK when it becomes a
follower. A hook is an executable, or *resident*: it runs inside the daemon, because starting a
process takes longer than an election. A *rehearsal* tests whether a hook would work, without
changing anything. Only Raft decides who leads: a hook cannot make a server step down, and no server
relies on another's hook.

Begin with ``runner``.

- running hooks: ``runner``, ``resident``, ``process``, ``sudo_script``
- their health: ``health``, ``rehearsal``, ``metrics``
- the resident hook for floating IPs: ``vip``, ``floating``, ``addresses``, ``interfaces``
- the kernel and the local network: ``netlink``, ``neighbours``, ``inquiry``
- ending a former leader's connections: ``orphans``, ``tickles``
- the resident hook for Kubernetes: ``kubernetes``, ``endpoint_slice``, ``witness``
"""
