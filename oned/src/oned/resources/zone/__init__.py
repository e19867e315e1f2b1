"""The API methods and logic that concern the zone itself: one cloud's servers and their database.

Begin with ``zones``, which has the zone object and adds and removes servers.

- ``raft``, ``fitness`` and ``system`` report the servers' state, health and configuration
- ``maintenance`` transfers leadership, permits restarts, and holds the zone's level, which is the
  version of its stored formats
- ``addresses``, ``clock`` and ``one_key`` accept new addresses, a new time and a new key
- ``credentials`` turns on the protection of credentials at rest
- ``audit`` searches the audit trail, and ``backup_reports`` stores the status of backups
- ``finding`` filters any list of objects
- ``journals`` selects the obsolete journals of a host
- ``database`` serves ``onedb``, and ``unsupported`` refuses raw SQL
- ``activation`` takes over the hosts of a zone that was imported from OpenNebula
- ``restores`` compares a restored zone with its hosts, and ``reclaiming`` updates the database for
  the VMs that differ
- ``standby`` replays another zone's archive, until this zone is promoted
"""
