"""Builds what is distributed: images, Debian packages and bills of materials."""
