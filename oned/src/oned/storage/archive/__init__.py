"""The archive of a zone's log, from which it can be restored to a point in time.

    <location>/<history>/base/<index>-….bck                 ordinary backups
    <location>/<history>/log/<first>-<last>-….jsonl.gz      committed entries

A file's name says all that planning needs, and ends in the SHA-256 of its content. So files are
never changed, two servers that write at once cannot harm each other, and there is no index that
could be out of date.

``catalog``, ``targets`` and ``retention`` decide without I/O. ``files`` and ``segments`` read and
write. ``appending`` and ``upkeep`` run in the ``worker`` process of a server, and ``replay`` in
``onedb``.
"""
