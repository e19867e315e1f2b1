"""Permissions and ACL rules."""
