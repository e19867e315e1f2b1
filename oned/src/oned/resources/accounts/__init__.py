"""Who may log in and do what: users, groups, tokens, ACL rules and VDCs.

The stored form of users and groups is in ``oned.model.accounts``.
"""
