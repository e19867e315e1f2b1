"""The archive of a zone's log, from which it can be restored to a point in time.

    <location>/<history>/base/<index>-….bck                 ordinary backups
    <location>/<history>/log/<first>-<last>-….jsonl.gz      committed entries

An *archive run* is a set of bases and segments without a gap. An *archive window* is a run with a
base, and so can be restored. Names that end in ``_us`` are microseconds.

A file's name has everything that planning needs, and ends in the SHA-256 of its content. Files
therefore never change, concurrent writers cannot harm each other, and there is no index to go
stale.

Begin with ``catalog``. It decides without I/O, as do ``targets`` and ``retention``. ``files`` and
``segments`` read and write the archive, ``local_log`` reads the server's log, and ``timestamps``
handles times. A server's ``worker`` process runs ``appending`` and ``upkeep``, or ``tailing`` and
``restarting`` for a standby. ``replay`` serves restores and standbys.
"""
