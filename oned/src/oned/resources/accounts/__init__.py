"""Decides who may log in and do what: users, groups, tokens, ACL rules and VDCs.

Begin with ``users``. The stored form of users and groups is in ``oned.model.accounts``. The zones
of a federation share their accounts: only the master zone changes them, and the slaves forward such
calls to it.

- ``users``, ``groups``, ``memberships``, ``administrators``: accounts, and their roles in groups.
- ``acls``, ``vdcs``: access rules, and the virtual data centers that generate some of them.
- ``logins``, ``logouts``, ``revocations``: how tokens and console logins begin and end.
- ``password_hashes``: slow hashes in a zone that protects its credentials.
- ``second_factors``: one-time codes for the console.
- ``directory_users``, ``provider_users``: accounts from LDAP and OpenID Connect.
- ``suspensions``, ``credential_rules``: end their access when the provider drops them.
- ``receipts``: idempotency keys for the console's calls.
- ``serveradmin``: the credentials of OpenNebula's services.
"""
