"""Drivers that reach hosts. The rest of the server depends only on ``interface``."""
