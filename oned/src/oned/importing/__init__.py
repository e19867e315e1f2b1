"""Converts the database of an OpenNebula into a zone.

``sources`` copies the rows of a file or a server into ``staging``. ``conversion`` runs the
``steps`` that write them into a scratch database, and collects their ``findings``. A dry run is the
same conversion, whose result is thrown away.
"""
