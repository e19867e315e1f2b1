"""Collects a zone's keys and settings for a sealed backup, and restores them on a new machine.

A sealed backup is encrypted with the sealing key, and opened with the recovery key. Its manifest
holds those files beside the database. Begin with ``layout``.

- ``layout`` maps the files' names in a backup to paths
- ``collecting`` reads the files, and ``deposits`` covers those that only root can read
- ``verifying`` checks that the collected credentials are the zone's
- ``installing`` restores them, and ``adapting`` fits the settings to the new machine
- ``replacements`` writes files so that a failed restore can be undone
- ``credentials`` creates what no backup has: a certificate, and a missing login
"""
