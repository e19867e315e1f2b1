"""The connection cleaner: clients of a server whose machine or pod is gone are not left hanging.

A node that forwards a client's connection to a server remembers the server's address for as long as
the connection lives. When that address is gone nobody answers any more, not even with a reset: a
client whose first packet went there repeats it to the same address for two minutes, and one that
waits for an answer waits for ever unless it has a timeout. No Service, EndpointSlice or proxy on a
third node changes that, since the memory is the client's own node's.

So this runs on every node (a DaemonSet of the chart), reads that node's table of connections,
probes the servers in it, and

- removes the entry of a connection attempt that nobody answered: the client's next packet goes to
  the server that leads now;
- resets connections to a server that no longer answers: the client gets an error at once.

It needs CAP_NET_ADMIN in the node's network and no access to the Kubernetes API.

decisions   what to do, from what was seen; pure
conntrack   the kernel's table, and how a connection is reset
entries     one entry of that table, parsed
service     the loops
"""
