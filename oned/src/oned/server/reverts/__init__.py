"""Detects a *revert*: the volumes of all servers were rolled back to an earlier state.

Leaders leave *cold-start marks*, with their position in the log, on *witnesses*: the hosts and
Kubernetes' EndpointSlice. After a cold start, in which all servers were down, a mark beyond the log
proves a revert. ``oned.resources.zone.restores.reverts`` decides, and ``oned.controller.witnesses``
asks the hosts. ``check`` suspends a leader's work after a cold start, asks the witnesses, and
treats a reverted zone as a restored one.
"""
