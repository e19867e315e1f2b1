"""Detects a *revert*: the volumes of all servers were rolled back to an earlier state.

Leaders leave *marks*, with their position in the log, on *witnesses*: the hosts and Kubernetes'
EndpointSlice. After a *cold start*, in which all servers were down, a mark beyond the log proves a
revert. ``oned.resources.zone.restores.reverts`` decides, and this package does the I/O. Begin with
``check``.

- ``check`` suspends a leader's work after a cold start, asks the witnesses, and treats a reverted
  zone as a restored one
- ``hosts`` leaves marks on hosts, and reads the marks of those that the check has missed
"""
