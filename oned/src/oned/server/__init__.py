"""Starts and stops a server: checks its identity, and creates, joins or rebuilds its zone.

A zone from restored or copied data is a copy, and stays inactive while its original may still run.

Begin with ``daemon``, which runs the process, and ``assembly``, which wires its parts together.

- Startup: ``identity``, ``stored_settings``, ``database``, ``mysql_copy``, ``service_files``,
  ``credential_key``, ``allocator`` and ``cloud_assembly``
- Shutdown and fencing: ``stopping`` and ``fence_file``
- Rebuilds: ``forced_bootstrap``, ``restoring``, ``lost_changes`` and ``survivors``
- Copied or rolled-back data: ``copy_detection``, ``original_probe`` and ``reverts``
- ``enrolment`` joins servers and renews certificates, and ``moves`` changes their addresses
- ``installation`` checks a new server's machine, and fits oned.conf to it
- ``archiver`` writes the log's archive, and ``standby`` replays another zone's
- ``sealing`` collects and restores the keys and settings in encrypted backups
- ``connection_resets`` ends the connections that clients have to a former leader
- ``leader_probe`` tells clients who leads
- ``admin_reset`` restores oneadmin's login
- ``probes`` checks the server's health, and ``exporter`` provides metrics of hosts and VMs
"""
