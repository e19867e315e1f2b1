"""Decides who a session belongs to: passwords, tokens, the console's tickets, and LDAP.

Start with ``authenticator``. What a user may then do is decided in ``oned.model.access``.
"""
