"""Converts an OpenNebula database into a zone, for ``onedb import``.

``conversion`` runs an import. A dry run is the same conversion, whose result is discarded.

sources     copy the rows of a file or a MySQL server into ``staging``; ``versions`` checks them
steps       convert the objects, which ``bodies`` parses, and write them to a ``scratch`` database
workspace   the state that the steps share; ``workers`` spreads VMs over processes
findings    the report, to which ``settings``, ``drivers`` and ``key_check`` add their checks
"""
