"""Small helpers that the whole server shares, and that know nothing of clouds or of Raft.

- ``errors`` has the exception tree, and ``constants`` the numbers that the protocol fixes
- ``background`` supervises every background task
- ``clock_and_rng`` has the clocks and random numbers, and ``clock_offsets`` how clocks differ
- ``time_zones`` converts between Unix time and the local time of a named zone, and
  ``own_time_zone`` names that of this process
- ``textfiles`` decodes the files that people write, and ``printable`` escapes text for terminals
- ``spreadsheets`` keeps users' text in CSV from being read as a formula
- ``private`` keeps files private to the server's user
- ``advice`` chooses the wording that fits a pod, a package or a local zone
"""
