"""Provides the networking code that a server's ports and outgoing connections share.

Clients use a server's *API port*. The other servers of its zone, its peers, use the *peer port*,
with mutual TLS. Begin with ``listener`` for connections, or ``tls`` for certificates.

- ``listener`` accepts and limits connections, and ``protocols`` tells TLS from plain HTTP
- ``accepted`` lists the connections to the floating IP, for the next leader
- ``http`` extends aiohttp's handling of a connection
- ``disconnects`` cancels a read whose client has left
- ``tls`` builds TLS contexts and reloads certificates, which ``pki`` issues and validates
- ``resolver`` resolves names, also while DNS is down
- ``endpoint`` finds this server's own URL
- ``fetching`` downloads small documents
- ``tcp`` reads a connection's state from the kernel
- ``descriptors`` detects a shortage of file descriptors
- ``event_loop`` runs uvloop
"""
