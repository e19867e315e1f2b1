"""The peer port, which connects a zone's servers: mutual TLS, frames and snapshot streams."""
