"""A server's database: the Raft log and state, the zone's tables, snapshots and backups.

``store`` is the entry point. ``mirror`` copies the tables to MySQL, and ``archive`` keeps the log
for point-in-time recovery. The storage of VMs' disks is not here.
"""
