"""Keeps the record of each VM current.

A record is a sealed (encrypted) copy of a VM's definition, stored beside its disks. It lets a zone
that was restored from an older backup recover the VM.

- ``writer``: sends records to hosts, and attaches them to orders; begin here
- ``roster_writer``: gives each host the list of all hosts, where records may be
- ``agenda``: decides from row changes which records must be rewritten
"""
