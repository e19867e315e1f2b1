"""How a machine becomes a server of a zone, and keeps its certificates.

The CA's key is on one server. A small process of its own serves it there, so that neither the
daemon nor any other machine has to read it.

tokens       what is carried to a new machine by hand: a secret, and how to know the CA
invitations  who may join, noted beside the CA's key
issuer       the port of the CA: joins a machine that has a token, renews servers' certificates
calls        the other end of that port
joining      a new machine takes what it was given
renewal      a server's certificates, before they expire or when the CA changes
first        the first server of a zone: credentials, CA, certificate
placing      files of a server, for the user that it runs as
"""
