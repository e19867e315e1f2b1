"""Turns on the protection of credentials at rest, and converts those that are stored already.

``oned.model.accounts.protection`` says what protection means. Begin with ``methods``, which has the
API method and its conditions. ``conversion`` starts and declares the data migrations.
"""
