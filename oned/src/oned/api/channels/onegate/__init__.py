"""OneGate: the HTTP API through which a guest reads and updates its own VM.

A guest is the system that runs inside a VM. It authenticates with its VM's ID and token, and acts
with the rights of the VM's owner.

Start reading at ``routes``, which authenticates and answers requests. ``server`` listens on the
port, ``views`` builds the JSON documents, and ``updates`` parses and validates changes.
``messages`` has the types that followers exchange with the leader.
"""
