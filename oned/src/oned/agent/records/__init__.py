"""Keeps a record of each VM beside its disks, from which a restored zone can recover the VM.

A record is sealed by the leader, so a host can read only its header. Begin reading at ``writing``,
which stores records. ``survey`` lists a host's VM directories, records and domains for the leader.
``roster`` keeps the list of the zone's hosts.
"""
