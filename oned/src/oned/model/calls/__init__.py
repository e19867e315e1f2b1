"""What a method works with: its declaration, its ``Call``, a ``Draft`` of changes, and failures."""
