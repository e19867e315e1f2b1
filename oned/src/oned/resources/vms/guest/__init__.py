"""A running guest: what its host reports of it, commands in it, and tunnels to it."""
