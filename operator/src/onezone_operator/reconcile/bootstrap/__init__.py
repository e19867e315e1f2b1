"""Plans how a zone gets its database: created empty, imported, restored or rebuilt.

The *seed* is the first server, which creates the database. A *forced bootstrap* rebuilds the zone
on one server, following a *bootstrap request* in the servers' ConfigMap. Begin with ``seed``, then
read ``forced_bootstrap``.

- ``restore``, ``importing``: a new zone from a backup, or from OpenNebula's database.
- ``restore_sources``, ``source_check``, ``point_in_time``: finding and verifying what is restored.
- ``unsealing``, ``saved_spec``: taking the spec and Secrets from a sealed backup.
- ``opening``, ``federated``: rebuilding a copy of a zone, or a member of a federation.
- ``retirement``: withdrawing the request after a rebuild.
"""
