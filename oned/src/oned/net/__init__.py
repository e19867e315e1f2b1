"""Networking that all ports share: listeners, TLS, certificates and the server's own URL."""
