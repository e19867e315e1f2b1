"""Records the public names and stored formats that tests/releases protects."""
