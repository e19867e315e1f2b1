"""Encrypts files to a zone's recovery key with age, and signs them. This is called *sealing*.

The recovery key decrypts and verifies. The sealing key, which is derived from it and held by the
servers, can only encrypt and sign. The *derived key* is a recovery key that is computed from the
zone's ``one_key``. It seals the backups of a zone without a recovery key, and also the archive.

Begin with ``keys``. ``envelope`` has the file format, and ``backups`` the content of a sealed
backup. pyrage is imported on first use, so that a server's own process never loads it.
"""
