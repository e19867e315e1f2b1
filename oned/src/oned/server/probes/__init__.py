"""The probes of a server's machine and files. ``oned.fitness`` declares what they find."""
