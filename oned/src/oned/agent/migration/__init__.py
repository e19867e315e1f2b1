"""The hosts' part of a migration: ``target`` receives, ``source`` sends, ``mirrors`` moves disks.

A domain arrives paused. It may run on its target only after the source has durably recorded the
handover, and on its source only without that record. So no failure lets it run on both.
"""
