"""OneGate: the HTTP API through which a guest reads and updates its own VM."""
