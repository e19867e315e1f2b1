"""Runs sixty hostile clients beside a normal writer, and checks its latency and the leadership."""
