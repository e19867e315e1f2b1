"""Keeps a restored zone from harming what its hosts did after the restored point.

``future`` reads that from the archive and from the replaced database, and ``precautions`` is the
change that the restore makes of it, with ``reservations`` of addresses and ports. On the leader,
``holds`` keeps back outdated orders, and ``guests`` protects the domains that only the hosts know
about. ``copies`` keeps the zone inactive while ``original`` finds the zone that it was copied from.
"""
