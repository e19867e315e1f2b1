"""The zone's public certificate, which browsers and other clients trust without the zone's CA.

It is stored once for all servers, with its key encrypted by ``one_key``. A server presents it to
clients that ask for one of its names by SNI, and its *own certificate* to all others. A zone of a
federation shares it with no other. A backup and a standby have it.
"""
