"""Virtual routers as they are stored. Their methods need VMs, and are in ``vrouter_methods``."""
