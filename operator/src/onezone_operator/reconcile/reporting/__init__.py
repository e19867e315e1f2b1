"""Builds what users see of a zone: its status, conditions and Events. Begin with ``status``.

- ``conditions``: evaluates each condition to a verdict (status, reason and message).
- ``standing``: chooses one of Reconciled, Reconciling and Stalled.
- ``fitness``: reports impairments, the faults that make a server less fit to lead.
- ``problems``: lists the zone's unresolved problems.
- ``notices``: derives notices (Kubernetes Events) from changes of the status.
"""
