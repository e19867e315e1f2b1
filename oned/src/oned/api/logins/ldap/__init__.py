"""The LDAP client, and the cache of its results. ``oned.api.ldap_logins`` uses them."""
