"""The operator's runtime: kopf handlers, leader election, the work queue and the reconciler.

This is the only package that uses kopf. Events only trigger reconciliations.
"""
