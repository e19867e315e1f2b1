"""What pages show. Each view reads through a ``Viewer``, and returns plain data for JSON."""
