"""Copies OpenNebula's rows into a ``Staging``, the temporary database of an import.

The source is never changed.

files         detects the format of a file; begin here
sqlite_file   reads an SQLite file
dump          parses an SQL dump, with ``tokens`` and ``values``
mysql_server  reads from a MySQL or MariaDB server
charsets      decodes text, which MySQL may have encoded twice
"""
