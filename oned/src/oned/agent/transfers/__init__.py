"""Reads users' files and URLs, and writes S3 objects, each in a limited process."""
