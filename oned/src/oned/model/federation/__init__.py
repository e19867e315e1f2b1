"""Defines the rows that the zones of a federation store, and the messages that they exchange.

A federation is a set of zones that share users, groups, ACL rules, VDCs and marketplaces. The
master zone changes these *shared rows*, and its slaves copy them. The *federation level* is the
version of its rows and messages.

Begin with ``membership``, then read ``log`` and ``messages``.

- ``membership``: this zone's ID, role and epoch, and the table of member zones
- ``log``: the log of shared changes, and the state of this zone's copy
- ``messages``: the requests and replies between zones
- ``joining``: the invitation token, and the messages before a zone is a member
- ``scopes``: which types of objects are shared
- ``successions``: signed replacements of a zone's certificate
- ``app_jobs``: pending work on the files of marketplace apps

The logic is in ``oned.resources.federation``. See also docs/explanation/federation.md.
"""
