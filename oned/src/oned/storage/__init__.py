"""A server's database: the Raft log and state, the zone's tables, snapshots and backups.

Begin with ``store``, the only writer of the SQLite file. The storage of VMs' disks is not here.

An entry of the Raft log holds SQL statements, and is applied by running them on the tables. The
*log base* is the index before the log's first stored entry. A snapshot is a file with the
replicated tables at one index. The *MySQL mirror* is an optional copy of those tables in MySQL.

- the store: ``store``, ``reading``, ``writing``, ``applying``, ``purging``, ``replacing``,
  ``recent_rows``, ``log_outline``, ``credentials``
- SQLite's files: ``engine``, ``durability_note``, ``inspection``, ``digests``
- their content: ``schema``, ``tables``, ``levels``, ``records``, ``server_state``, ``bootstrap``
- snapshots and backups: ``snapshot``, ``export``, ``backup``, ``sealed``, ``locations``,
  ``web_identity``, ``scratch``
- point-in-time recovery: ``archive``
- MySQL: ``backends``, ``mirror`` and the ``mirror_*`` modules, ``mysql``, ``mysql_login``,
  ``literals``
- other files of a server: ``clock_file``, ``sample_file``

A *mirror step* is the SQL of one applied Raft log entry.
"""
