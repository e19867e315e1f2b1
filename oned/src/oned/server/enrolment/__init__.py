"""Joins machines to a zone as servers, and renews their certificates.

The CA's key is on one server. A small separate process serves it there, so that neither the daemon
nor any other machine has to read it. That service is the CA's port, or issuer. Begin with
``plan`` for a machine's side, and ``issuer`` for the CA's.

- ``tokens``: the join token, with a secret and the CA's fingerprint
- ``invitations``: pending joins of named servers, stored beside the CA's key
- ``open_invitations``: the same for a number of machines that choose their own names
- ``issuer``: the CA's port, which joins machines and renews certificates
- ``zone``: the settings, credentials and certificates that this port hands out
- ``calls`` and ``messages``: the client and the format of that port
- ``joining``: a new machine installs what it receives
- ``applying``: with an open invitation, it first checks itself, and adapts the settings
- ``lost_authority``: recovers the CA on another server, with the recovery key
- ``authority_probe``: finds out which servers serve the CA
- ``hook_scripts``: reads and installs the copy of ``remotes/hooks``
- ``renewal``: renews certificates before they expire, or after a CA rotation
- ``returning``: does so at the start of a server that has missed its renewal
- ``machine``: observes what a machine has of a server
- ``plan``: pure: decides from that what ``setup``, ``bootstrap``, ``join`` and ``restore`` do
"""
