"""Programs on a host that exchange raw bytes with a server, one process for each stream.

Each program has ``serve(request, ready)``. It checks the request, calls ``ready``, and then uses
standard input and output. Any server may start one, so the host neither checks that the caller is
the leader nor records the request in its journal.

__main__  starts a program; begin here
hook      runs a remote hook
tunnel    connects to a guest's console or TCP port
upload    receives a part of an uploaded image
"""

READY = b"oned stream\n"
"""Precedes the data. Anything before it comes from the shell's login scripts."""
