"""The Kubernetes operator for OneZone.

A *zone* is a group of ``oned`` servers that replicate one database with Raft. A OneZone resource
declares it. Each reconciliation observes the zone, plans one *step*, executes it and writes the
status. A *fixture* is a resource, such as a OneHost, that declares one object inside a zone.

Begin with ``cli``, which starts ``handlers``. ARCHITECTURE.md lists the packages. These modules are
shared by them:

- ``background``, ``backoff``: supervised tasks, and the pauses between retries.
- ``compat``: the Python names of earlier releases.
- ``config``: the operator's settings and allowlist.
- ``errors``: the exceptions.
- ``naming``: labels, annotations, object names and RBAC rules.
"""

from onezone_operator import compat

compat.install(__name__)
