"""Sealed files: encrypted to a zone's recovery key with age, and signed.

``keys`` has the keys, ``envelope`` the format, and ``backups`` what a sealed backup holds.
pyrage is imported on first use, so that a server's own process never loads it.
"""
