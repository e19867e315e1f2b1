"""A server's observability: logs, metrics, the admin port, and notifications to systemd."""
