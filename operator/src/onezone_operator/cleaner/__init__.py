"""The connection cleaner: keeps clients from hanging on a server whose node or pod is gone.

A node that forwards a connection to a Service keeps the server's address in its conntrack table for
the life of the connection. When that address disappears, nothing answers, not even with a reset. A
connecting client retransmits to it for two minutes, and a client that waits for a response hangs
until its own timeout. Updating the Service or its EndpointSlice does not help, because the stale
entry is on the client's node.

The cleaner therefore runs on every node, as a DaemonSet. It reads the conntrack table, probes the
servers in it, and:

- deletes unanswered connection attempts, so that the retransmission reaches the new leader;
- resets open connections to a dead or frozen server, so that the client gets an error at once.

It needs CAP_NET_ADMIN in the host network, and no access to the Kubernetes API. `decisions` is
pure, `conntrack` talks to the kernel, `arrivals` hears of new connections, `entries` parses the
kernel's messages, and `service` runs the loops. Begin with `service`. A *flow* is one connection in
the conntrack table, and a *connection attempt* is a flow that has had no reply yet.
"""
