"""The operator on a real API server without nodes; the zones' servers are simulated."""
