"""Turns on the protection of credentials at rest, and converts those that are stored already.

``oned.model.accounts.protection`` says what protection means. Begin with ``readiness``, which has
the conditions. ``conversion`` starts the data migrations and encrypts rows.
``digests`` removes unsalted password hashes. ``admin_reset`` replaces oneadmin's lost credentials.
"""
