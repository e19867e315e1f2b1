"""The endpoints besides XML-RPC, one module or folder each.

``backups``, ``tunnels`` and ``uploads`` are paths on the API port, and share ``http_access``.
``publisher`` (ZeroMQ events) and ``onegate`` (for guests) have their own ports.
"""
