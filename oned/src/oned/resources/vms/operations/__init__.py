"""One module for each kind of operation on VMs. Its optional ``register`` declares methods.

docs/development/extending.md shows how to add one.
"""
