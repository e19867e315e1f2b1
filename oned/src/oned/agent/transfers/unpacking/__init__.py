"""Unpacks and converts users' files. This code blocks, and runs in the process of ``download``."""
