"""Connects a zone's leader with the other zones of its federation.

The zones of a federation share users, groups, ACL rules, VDCs and marketplaces. The master zone
changes these shared rows, and appends a record to the federation's log for each change. The slaves
pull the records, and forward their shared writes to the master. This package does the I/O; the
logic is in ``oned.resources.federation``.

- ``federation``: starts the leader's loops; begin here
- ``master``: answers the requests of other zones
- ``slave``: pulls the master's records
- ``forwarding``: has the master run a slave's shared writes
- ``denials``: delivers lockouts and revoked tokens that the master has missed
- ``joins``: joins a federation, and admits other zones
- ``recovery``: updates a restored master from its slaves
- ``successor``: publishes the ENDPOINT of a promoted standby
- ``peers``: calls other zones, and follows their epochs
- ``awareness``: tracks which zones know a new certificate
- ``port``: the HTTPS server and client
- ``metrics``: the role and the lag
"""

from oned.federation.federation import Federation

__all__ = ["Federation"]
