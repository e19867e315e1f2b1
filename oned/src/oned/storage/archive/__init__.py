"""The archive of a zone's log, from which it can be restored to a point in time.

    <location>/<history>/base/<index>-….bck                 ordinary backups
    <location>/<history>/log/<first>-<last>-….jsonl.gz      committed entries

A *base* is a snapshot of the zone, and a *segment* is a file of consecutive log entries. A *run* is
a set of such files without a gap. A *window* is a run with a base, and so can be restored. Each
restore or rebuild of the zone begins a new *history*. A *standby* is a read-only zone that follows
the archive of another, its *primary*. Names that end in ``_us`` are microseconds.

A file's name has everything that planning needs, and ends in the SHA-256 of its content. Files
therefore never change, concurrent writers cannot harm each other, and there is no index to go
stale.

Begin with ``catalog``. It decides without I/O, as do ``targets`` and ``retention``. ``files`` and
``segments`` read and write the archive, ``local_log`` reads the server's log, and ``timestamps``
handles times. A server's ``worker`` process runs ``appending`` and ``upkeep``, or ``tailing`` and
``restarting`` for a standby. ``replay`` serves restores and standbys.
"""
