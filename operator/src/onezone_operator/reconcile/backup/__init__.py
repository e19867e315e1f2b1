"""Plans OneZoneBackups, their schedule and their retention, and reports on them.

A Job takes each backup from one server. Only scheduled backups are deleted by the retention. Begin
with ``backups``, which plans the steps. ``schedule`` computes due times and expiry, and
``backup_status`` builds the zone's backup status.
"""
