"""Converts an OpenNebula database into a zone, for ``onedb import``.

The source's rows are first staged: copied into a temporary SQLite file. The *import steps* then
convert each object's body (its XML) into a *scratch* database with this server's schema. Each
problem becomes an *import finding* in the report: an error, which blocks the import; an
*unsupported* object, which can at most be imported read-only; or a note.

Begin with ``conversion``, which runs an import. A dry run is the same conversion, whose result is
discarded.

sources     copy the rows of a file or a MySQL server into ``staging``; ``versions`` checks them
steps       convert the objects, and write them to ``scratch``; see also ``service_documents``
bodies      parses OpenNebula's XML; ``fast_templates`` is a shortcut for VMs
workspace   the state that the steps share; ``workers`` spreads VMs over processes
findings    the report, to which ``settings``, ``drivers`` and ``key_check`` add their checks
"""
