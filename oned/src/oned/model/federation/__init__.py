"""What the zones of a federation store and send: see docs/explanation/federation.md."""
