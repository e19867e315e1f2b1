"""Keeps one zone of real servers at work for long, and checks that it loses and leaks nothing.

Two real guests must keep their connections from the former release to the end.

The first third of a run has every step that restarts a server. In the rest, the *steady phase*, the
same processes live through faults, backups and changes of the leader. Begin reading at ``run``.

run            the order of events, and the final checks
zone           three servers, installed as on bare metal
administrator  the manual's procedures, from the upgrade to the restore
tenants        users who create, change, list and delete objects; ``kinds`` has their calls
ledger         pure: finds lost and doubled writes in the tenants' history
sampling       measures memory, descriptors and the cost of calls
trends         pure: finds what has grown in those samples
"""
