"""Users, groups and their quotas as they are stored. Their methods are in ``oned.resources``.

User and group oneadmin have ID 0, and every right. A user's *driver* is the way in which it
authenticates. A login token replaces the password, and may restrict a session to one group.

Begin reading at ``users`` and ``groups``.

quotas           limits and usage; ``vlans`` limits the VLAN IDs that a group may use
preferences      the attributes of users and groups that the server reads
delegation       keeps delegated administrators from gaining rights
disclosure       hides a user's secrets from other callers
passwords        digests and slow hashes
second_factors   TOTP and recovery codes
denials          revocations that a federation's master zone has not stored yet
stored_secrets   finds the credentials in a row, for their encryption
services         the password of OpenNebula's own services
"""
