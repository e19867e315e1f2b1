"""Readers and writers of file and wire formats. They know nothing of orders."""
