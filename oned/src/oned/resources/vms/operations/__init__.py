"""One module for each kind of operation on VMs. Its optional ``register`` declares methods."""
