"""All Kubernetes I/O: the client, its cache, and what a reconciliation reads and writes.

A manifest is an object as plain JSON data, and ``live`` is one as the API server has it. An object
is *foreign* if it has one of a zone's names but does not belong to it. No decisions are made in
this package.

Begin with ``interface``, the API that all others use. Then read ``observe`` and ``apply``.

- ``client``, ``connection``, ``reader``: the HTTP clients of the operator and the kubectl plugin.
- ``cache``, ``store``, ``informer``, ``cluster_cache``, ``compaction``: the cache and its watches.
- ``authority``, ``certificates``, ``sealing_keys``, ``ssh``: generate and parse keys.
- Each other module reads or writes the objects of one feature, such as ``backups`` or ``lease``.
"""

from onezone_operator.kube.cache import CachedKube
from onezone_operator.kube.client import KubeClient
from onezone_operator.kube.informer import WATCHED, Informers
from onezone_operator.kube.interface import KubeApi
from onezone_operator.kube.lease import LeaseClient
from onezone_operator.kube.reader import KubeReader
from onezone_operator.kube.store import Store

__all__ = [
    "WATCHED",
    "CachedKube",
    "Informers",
    "KubeApi",
    "KubeClient",
    "KubeReader",
    "LeaseClient",
    "Store",
]
