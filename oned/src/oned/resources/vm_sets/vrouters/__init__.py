"""Virtual routers as they are stored. Their methods are in ``oned.resources.vrouters``."""
