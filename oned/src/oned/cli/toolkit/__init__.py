"""Builds and runs the API clients: options, sessions, tables and other output."""
