"""The decisions of federation. ``oned.federation`` runs them, and talks to the other zones."""
