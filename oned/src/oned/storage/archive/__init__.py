"""The archive of a zone's log, from which it can be restored to a point in time.

    <location>/<history>/base/<index>-….bck                 ordinary backups
    <location>/<history>/log/<first>-<last>-….jsonl.gz      committed entries

A file's name has everything that planning needs, and ends in the SHA-256 of its content. Files
therefore never change, concurrent writers cannot harm each other, and there is no index to go
stale.

``catalog``, ``targets`` and ``retention`` decide without I/O. ``files`` and ``segments`` read and
write. ``appending``, ``upkeep`` and ``tailing`` run in the ``worker`` process of a server, and
``replay`` in ``onedb``.
"""
