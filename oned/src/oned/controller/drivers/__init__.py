"""How a leader reaches hosts: ``interface`` is all that the rest of the server knows of it."""
