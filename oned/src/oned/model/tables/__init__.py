"""Log entries, SQL statements, and the tables that hold no objects.

Each Raft log entry holds a change: SQL statements that every server applies in one transaction.
Statements are made from *statement forms*, which record the rows that they read or write, so that
conflicts between calls can be detected without parsing SQL.

Begin reading at ``entry``, and then ``table``.

entry          statements, changes and their encoding; ``row_changes`` gives their effect as values
table          declares a table; ``rows`` builds forms
levels         the zone's level, which determines the stored formats that it may use
counters       the last ID of each table
attributes     the zone's named values, as in ``backup_report``, ``kept_leader`` and ``recognition``
attached       data beside a user or group; ``series`` has a VM's history records and log
orders         the work that hosts have yet to do
at_rest        the tables that hold credentials, and the form of an encrypted one
repairs        the fixes that ``oned.fsck`` proposes
zone_history   identifies the zone's data across restores
"""
