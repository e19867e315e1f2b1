"""The ``one.vm.*`` and ``one.vmpool.*`` methods, except those that an operation declares."""
