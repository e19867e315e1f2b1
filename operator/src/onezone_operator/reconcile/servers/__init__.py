"""Plans changes to the servers of an existing zone: their number, pods, volumes and route.

A new member is a learner until it has caught up, and then a voter. Begin with ``membership``, which
scales the zone.

- ``rollout``, ``maintenance_windows``, ``upgrade``: replacing outdated pods.
- ``volumes``: changes of spec.storage.
- ``routing``: the route, the leader Service's endpoint.
- ``topology``, ``placement``, ``moves``, ``spread``: keeping a majority out of one failure domain.
- ``fitness``: choosing the next leader.
- ``fencing``, ``hibernation``, ``lost_nodes``: servers that are isolated, stopped or lost.
- ``federation``: joining other zones.

A server's *ordinal* is the number in its pod's name.
"""
