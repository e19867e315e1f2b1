"""The public port: HTTP, XML-RPC, authentication, and forwarding to the leader."""
