"""Programs that exchange raw bytes with a server, one process for each stream.

Each module has ``serve(request, ready)``. It checks the request, calls ``ready``, and then uses
standard input and output. Any server may start one, so there is no leader token and no journal.
"""

READY = b"oned stream\n"
"""Precedes the data. Anything before it comes from the shell's login scripts."""
