"""Runs decisions for the API and the controller: read, decide, propose, and retry on conflict.

Start with ``changes``.
"""
