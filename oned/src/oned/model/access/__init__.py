"""Defines the two sources of access rights, as OpenNebula has them.

Permissions are nine bits on each object, like a file's mode. An ACL rule grants rights on a set of
objects to a user, a group or everybody. ``oned.model.calls.access`` combines both.

Begin reading at ``permissions``. ``callers`` identifies the user of a call. ``acl`` encodes a rule,
``acl_validation`` validates it, and ``rules`` evaluates a zone's rules.
"""
