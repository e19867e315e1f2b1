"""Turns a user's template into a VM, and applies later changes of that template."""
