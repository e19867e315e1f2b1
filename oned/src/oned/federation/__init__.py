"""Connects a zone's leader with the other zones of its federation.

federation  the leader's loops, and what the port calls: start here
master      answers the requests of other zones
slave       pulls the master's records
forwarding  has the master run a slave's shared writes
peers       calls other zones, and follows their epochs
port        connects all this to the network
metrics     the role and the lag
"""

from oned.federation.federation import Federation

__all__ = ["Federation"]
