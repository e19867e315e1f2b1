"""Pure builders of a zone's Kubernetes objects, and drift detection.

``reconcile`` calls them, and ``kube`` applies the result. There is no I/O, clock or randomness
here, so Secrets are generated in ``kube`` and ``execute`` instead.
"""

from onezone_operator import compat

compat.install(__name__)
