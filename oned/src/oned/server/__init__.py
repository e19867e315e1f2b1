"""Starts a server: its identity, how it creates or joins a zone, and the wiring in ``daemon``."""
