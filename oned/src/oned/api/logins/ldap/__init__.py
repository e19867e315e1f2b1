"""Logins that an LDAP directory verifies."""
