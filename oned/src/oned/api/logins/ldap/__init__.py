"""Verifies passwords with LDAP, for ``oned.api.ldap_logins``.

Start reading at ``client``, which queries the *directories*: each is a set of LDAP servers with the
same content. ``cache`` holds *login verdicts*, the records of logins that a directory has accepted.
"""
