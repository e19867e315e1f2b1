"""The operator's runtime: kopf handlers, leader election, the work queue and the reconciler.

This is the only package that uses kopf. Events only trigger reconciliations.
"""

from onezone_operator import compat

compat.install(__name__)
