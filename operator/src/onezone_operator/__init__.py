"""The Kubernetes operator for OneZone.

A zone is a group of ``oned`` servers that replicate one database with Raft. A OneZone resource
declares it. Each reconciliation observes the zone, plans one *reconciliation step*, executes it and
writes the status. A fixture is a resource, such as a OneHost, that declares one object inside a
zone.

Begin with ``cli``, which starts ``handlers``. ARCHITECTURE.md lists the packages. These modules are
shared by them:

- ``background``, ``backoff``: supervised tasks, and the pauses between retries.
- ``config``: the operator's settings and allowlist.
- ``errors``: the exceptions.
- ``naming``: labels, annotations and object names.
- ``rbac``: the rights that the operator needs.

docs/reference/glossary.md defines the terms that users meet. Several packages share these:

- A sealed backup's *bundle* holds the OneZone's spec, Secrets and ConfigMaps. The *bundle deposit*
  is its encrypted form, which the servers get in a Secret and add to their backups.
- A *memo* is an annotation with part of a resource's status, because backup tools restore
  annotations but no status.
- The *route* is the leader Service's EndpointSlice, which sends clients to the leader.
- A *noun* is an object type as the API's method names spell it, such as ``vn`` in ``one.vn.info``.
- A *settings path* is ``NAME`` or ``VECTOR/ITEM`` in oned.conf.
"""
