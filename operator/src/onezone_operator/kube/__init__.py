"""All Kubernetes I/O: the client, its cache, and what a reconciliation reads and writes.

Certificates and keys are generated here too. No decisions are made in this package.
"""

from onezone_operator import compat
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

compat.install(__name__)
