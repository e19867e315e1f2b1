"""The peer port, which connects a zone's servers over mutual TLS.

A link is one WebSocket connection to a peer, and a *frame* is one message on it. Each end first
sends ``Hello``, the handshake.

Begin with ``peers``, which listens and dials. ``links`` queues a connection's frames, ``codec``
encodes them, and ``sockets`` verifies certificates. ``call_streams`` splits calls into frames,
``snapshot_streams`` sends snapshots over HTTP, and ``silence`` detects a leader's dead machine.
"""
