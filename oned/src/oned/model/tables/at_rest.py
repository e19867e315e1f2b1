"""Declares which tables hold credentials, and how an encrypted one is recognized.

A zone that protects its credentials stores each as a *credential marker*: ``oned-sealed:``, its
key's ID, the ciphertext in base64, and a full stop. ``oned.storage.credentials`` encrypts a change
before it enters the log, and decrypts what is read. So other code sees a marker only if its key is
missing or lost, or a client has sent one. Such a value must never be accepted as a credential.
"""

import re

STEM = "oned-sealed"
PREFIX = f"{STEM}:"
QUOTED_PREFIX = f"{STEM}!"
"""Begins the stored form of a marker that a client has sent, which is never decrypted."""
_CIPHERTEXT = r"([A-Za-z0-9_-]{23,}+)\."
MARKER = re.compile(PREFIX + _CIPHERTEXT)
MARKER_OR_QUOTED = re.compile(f"{STEM}[:!]{_CIPHERTEXT}")

TABLES = (
    *("user_pool", "user_codes", "system_attributes", "federation_log"),
    *("vm_pool", "vm_short_forms", "vm_spellings", "vm_history", "operations", "open_orders"),
    *("template_pool", "vrouter_pool", "marketplaceapp_pool", "document_pool"),
    *("hook_queue", "hook_log"),
)
"""The tables that can hold a credential. Writing a row again, unchanged, encrypts it."""


def is_sealed(text: str) -> bool:
    """Return True if ``text`` is or contains a marker, and so is unusable as a credential."""
    return MARKER_OR_QUOTED.search(text) is not None
