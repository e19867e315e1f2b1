"""Plans the Kubernetes objects that support a zone's servers.

*Drift* is a difference between a live object and its desired manifest. A foreign object has one of
the zone's names but does not belong to it, and a spare one is no longer needed. Begin with
``drift``.

- ``certificates``: issuing certificates, and rotating the CA.
- ``configuration``: the servers' oned.conf.
- ``console``, ``companions``: the web console, and FireEdge and OneFlow.
- ``policies``: NetworkPolicies.
- ``patches``: labels of Secrets and PVCs, and the EndpointSlice of a second IP family.
- ``foreign``: name conflicts.
"""
